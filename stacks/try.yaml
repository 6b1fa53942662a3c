# Registry and object storage for Pulumi.try.yaml on a single-node cluster: kubectl apply -f stacks/try.yaml
apiVersion: v1
kind: Namespace
metadata: {name: knative-lambda-stores}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: stores, namespace: knative-lambda-stores}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 10Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: registry, namespace: knative-lambda-stores}
spec:
  strategy: {type: Recreate} # two pods cannot bind the same host port
  selector: {matchLabels: {app: registry}}
  template:
    metadata: {labels: {app: registry}}
    spec:
      automountServiceAccountToken: false
      containers:
        - name: registry
          image: public.ecr.aws/docker/library/registry:3
          env:
            - {name: REGISTRY_HTTP_ADDR, value: ":5001"}
            - {name: OTEL_TRACES_EXPORTER, value: none}
          ports: [{containerPort: 5001, hostPort: 5001}] # nodes pull from localhost:5001
          readinessProbe: {httpGet: {path: /v2/, port: 5001}}
          resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 512Mi}}
          volumeMounts: [{name: data, mountPath: /var/lib/registry, subPath: registry}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: stores}}]
---
apiVersion: v1
kind: Service
metadata: {name: registry, namespace: knative-lambda-stores}
spec:
  selector: {app: registry}
  ports: [{port: 5001}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: storage, namespace: knative-lambda-stores}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: storage}}
  template:
    metadata: {labels: {app: storage}}
    spec:
      automountServiceAccountToken: false
      containers:
        - name: storage
          image: ghcr.io/versity/versitygw:v1.8.0 # earlier versions let two writers create the same object
          # Each directory is a bucket.
          command:
            - sh
            - -ec
            - |
              cd /data
              mkdir -p knative-lambda-dev-fusion-modules-tmp knative-lambda-dev-context-tmp knative-lambda-dev-state
              exec versitygw posix /data
          env:
            - {name: VGW_PORT, value: ":7070"}
            - {name: VGW_REGION, value: us-east-1}
            - {name: ROOT_ACCESS_KEY, value: try}
            - {name: ROOT_SECRET_KEY, value: trying} # the storage is only reachable inside the cluster
          ports: [{containerPort: 7070}]
          readinessProbe: {tcpSocket: {port: 7070}}
          resources: {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 512Mi}}
          volumeMounts: [{name: data, mountPath: /data, subPath: storage}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: stores}}]
---
apiVersion: v1
kind: Service
metadata: {name: storage, namespace: knative-lambda-stores}
spec:
  selector: {app: storage}
  ports: [{port: 7070}]
