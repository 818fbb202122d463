apiVersion: v2
name: quorate
description: A strongly consistent store that speaks the protocols of Consul, etcd and ZooKeeper
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.26.0-0"
