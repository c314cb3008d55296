apiVersion: v2
name: quorate
description: An ensemble of Quorate servers, for ZooKeeper's clients
type: application
version: 0.1.0
appVersion: 0.1.0
