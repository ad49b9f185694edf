apiVersion: v2
name: quorate
description: A replicated quota ledger, and its admission webhook
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.25.0-0"
