apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  serviceName: quorate-servers
  # For a new cluster, bootstrap_expect in server.hcl must be the same. Read README.md before you lower it.
  replicas: 3
  # No server is ready without a majority, so they must start together. The preStop hook guards the updates.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: &labels
      app.kubernetes.io/name: quorate
      app.kubernetes.io/component: server
  template:
    metadata:
      labels: *labels
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # How long a server delays its stop while the majority needs it.
      terminationGracePeriodSeconds: 3600
      # The loss of one node must not cost the majority. So the cluster needs three nodes.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: *labels
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise each start would open the private files to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: quorate
          image: quorate
          # The pod's address can be IPv4 or IPv6. Loopback is for `kubectl exec` and `kubectl port-forward`.
          args: [agent, -config-dir=/etc/quorate.d, -bind=$(POD_IP), -client=127.0.0.1 $(POD_IP)]
          env:
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            # With access control, the preStop hook needs a token with operator:read.
            - name: CONSUL_HTTP_TOKEN
              valueFrom:
                secretKeyRef: { name: quorate-pre-stop, key: token, optional: true }
          ports:
            - { name: server, containerPort: 8300 }
            - { name: gossip-tcp, containerPort: 8301 }
            - { name: gossip-udp, containerPort: 8301, protocol: UDP }
            - { name: http, containerPort: 8500 }
            - { name: dns-tcp, containerPort: 8600 }
            - { name: dns-udp, containerPort: 8600, protocol: UDP }
          # There is no liveness probe: an agent that fails exits, and a restart does not bring back a majority.
          readinessProbe:
            httpGet:
              path: /v1/status/ready
              port: http
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: [sh, /etc/quorate-hooks/pre-stop.sh, quorate-servers]
          resources:
            requests:
              cpu: 250m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - { name: config, mountPath: /etc/quorate.d, readOnly: true }
            - { name: hooks, mountPath: /etc/quorate-hooks, readOnly: true }
            - { name: data, mountPath: /var/lib/quorate }
            - { name: backups, mountPath: /var/backups/quorate }
      volumes:
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap: { name: quorate }
              - secret: { name: quorate }
        - name: hooks
          projected:
            defaultMode: 0440
            sources:
              - configMap: { name: quorate-hooks }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: &claim
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
    - metadata: { name: backups }
      spec: *claim
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  maxUnavailable: 1
  # Otherwise a drain hangs while no server is ready.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
      app.kubernetes.io/component: server
