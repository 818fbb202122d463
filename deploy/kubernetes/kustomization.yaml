# Three servers. docs/operate/deploy.md has the steps.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - servers.yaml
  - network.yaml
# The name has a hash of the content, so a change restarts the servers one after the other.
configMapGenerator:
  - name: quorate
    files:
      - server.hcl
  - name: quorate-hooks
    files:
      - pre-stop.sh
# The image of deploy/Dockerfile. Write here where you have pushed it.
images:
  - name: quorate
    newName: quorate
    newTag: 0.5.0
