\echo Use "ALTER EXTENSION pgraft UPDATE TO '1.3'" to load this file. \quit
