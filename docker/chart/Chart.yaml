apiVersion: v2
name: pgraft
description: Highly available PostgreSQL without an operator, custom resources or rights in the API
type: application
version: 1.4.0
appVersion: "1.4"
kubeVersion: ">=1.27.0-0"
