apiVersion: v2
name: quorate
description: Quorate's servers, and optionally a client on each node
version: 0.9.0
appVersion: 0.9.0
