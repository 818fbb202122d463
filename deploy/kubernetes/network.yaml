# The names by which the servers find each other, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: quorate-servers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
  ports:
    - { name: server, port: 8300 }
    - { name: gossip-tcp, port: 8301 }
    - { name: gossip-udp, port: 8301, protocol: UDP }
    - { name: http, port: 8500 }
---
# For clients: the servers that are ready.
apiVersion: v1
kind: Service
metadata:
  name: quorate
spec:
  selector:
    app.kubernetes.io/name: quorate
    app.kubernetes.io/component: server
  ports:
    - { name: http, port: 8500 }
    - { name: dns-tcp, port: 53, targetPort: dns-tcp }
    - { name: dns-udp, port: 53, targetPort: dns-udp, protocol: UDP }
---
# Without access control, every client can read and change everything. So only pods of this namespace may connect.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quorate
      app.kubernetes.io/component: server
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
