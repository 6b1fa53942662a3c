'use strict';
// Classifies a request as internal or public from its headers. No I/O.
//
// runtimes/python/wrapper/request_origins.py explains how Knative forwards these headers.

const ORIGINAL_HOST = 'k-original-host';
const Origin = Object.freeze({ INTERNAL: 'internal', PUBLIC: 'public', UNKNOWN: 'unknown' });

const MAX_HOST_CHARACTERS = 300;
// An IP address or a name without a domain, as probes, Prometheus, Jobs and port-forwards send.
const DIRECT_HOST = /^(?:[^.]*|[\d.]+|\[.*\])$/;
const LOOPBACK = new Set(['localhost', '127.0.0.1', '[::1]', '::1']);

/** The hosts of one function. */
class Origins {
  sharedDomain; // the domain of all public functions; empty for a private function
  #publicHosts;
  #clusterHost;

  constructor({ functionName, functionNamespace }, env) {
    const publicHost = hostName((env.FUNCTION_PUBLIC_URL ?? '').split('://').at(-1).split('/', 1)[0]);
    const extraHosts = (env.FUNCTION_EXTRA_HOSTS ?? '').split(/[\s,]+/).map(hostName);
    this.sharedDomain = publicHost.split('.').slice(1).join('.');
    this.#publicHosts = new Set([publicHost, ...extraHosts].filter(Boolean));
    const [name, namespace] = [functionName, functionNamespace].map((value) => value.replace(/[^\w-]/g, '\\$&'));
    // Any Service's name, or in other cluster domains and locally the function's own, with a tag or not.
    const anyService = String.raw`[\w.-]+\.svc(?:\.cluster\.local)?`;
    const thisFunction = String.raw`(?:[\w-]+-)?${name}(?:-[\w-]+)?\.${namespace}(?:\.svc\.[\w.-]+|\.localhost)?`;
    this.#clusterHost = new RegExp(`^(?:${anyService}|${thisFunction})$`, 'i');
  }

  /** Return the origin of a request. */
  classify(headers) {
    const host = hostName(headers[ORIGINAL_HOST] ?? headers.host ?? '');
    if (this.#publicHosts.has(host) && host !== '*') return Origin.PUBLIC;
    if (this.#isInternal(host, headers)) return Origin.INTERNAL;
    return this.#publicHosts.has('*') ? Origin.PUBLIC : Origin.UNKNOWN;
  }

  #isInternal(host, headers) {
    if (ORIGINAL_HOST in headers || host.length > MAX_HOST_CHARACTERS) return false;
    if (!('x-forwarded-for' in headers)) return DIRECT_HOST.test(host) || this.#clusterHost.test(host);
    // Queue-proxy has not restored the host of such a request, so the host proves nothing.
    if ('k-kubelet-probe' in headers || headers['user-agent']?.startsWith('kube-probe/')) return false;
    const isPortForward = LOOPBACK.has(host) && LOOPBACK.has(headers['x-forwarded-for']);
    return isPortForward || this.#clusterHost.test(host);
  }
}

/** Return a host in lower case, without its port and its final dot. */
function hostName(host) {
  return host.replace(/\.?(?::\d*)?$/, '').toLowerCase();
}

module.exports = { LOOPBACK, ORIGINAL_HOST, Origin, Origins, hostName };
