# Every value of the Services and the Ingress, partly as structures and partly as strings.
server:
  enforceACLs: true
  service: {annotations: {for: servers}}
service:
  clusterIP: 10.96.0.50
  annotations: "for: programs"
dns:
  type: LoadBalancer
  clusterIP: 10.96.0.53
  nodePort: 30054
  annotations: "for: resolvers"
  additionalSpec: "loadBalancerIP: 10.0.0.53"
ui:
  service:
    type: LoadBalancer
    port: {http: 8080, https: 8443}
    nodePort: {http: 30090, https: 30443}
    annotations: {for: people}
    additionalSpec: {loadBalancerSourceRanges: [10.0.0.0/8]}
  ingress:
    enabled: true
    ingressClassName: nginx
    pathType: ImplementationSpecific
    hosts: [{host: a.example.com}, {host: "*.example.com", paths: [/ui, /v1]}]
    tls: [{hosts: [a.example.com], secretName: certificate}]
    annotations: "for: browsers"
