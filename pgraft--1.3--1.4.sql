\echo Use "ALTER EXTENSION pgraft UPDATE TO '1.4'" to load this file. \quit

-- Records of the cluster

-- Codes of reasons, notes and findings

-- Operations

-- Tasks, jobs and backups

-- Generations

-- Poolers
