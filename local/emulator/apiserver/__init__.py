"""The local platform's API server: an implementation of the Kubernetes REST protocol.

`store.Store` applies the rules for reading and changing objects, and `etcd` stores them. `server.ApiServer`
serves the store over HTTP. `kinds` lists the supported kinds, and `schemas` defines their fields and types.
"""
