apiVersion: v2
name: quorate
description: Quorate's servers, and optionally a client on each node
version: 0.10.0
appVersion: 0.10.0
