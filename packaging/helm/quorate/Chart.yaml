apiVersion: v2
name: quorate
description: A ZooKeeper-compatible ensemble of Quorate servers
type: application
version: 1.2.0
appVersion: 1.2.0
