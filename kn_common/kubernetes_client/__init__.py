"""A generic Kubernetes REST client: kubeconfigs, connections, requests and retries."""
