# A Prometheus configuration for the stores and the operator of one cluster, without Prometheus Operator. It discovers
# the targets and sets the labels that the alerts and dashboards need. scripts/monitor starts a Prometheus with this
# file outside of the cluster; it scrapes through the API server's proxy. Inside the cluster, omit the parts that are
# marked as outside. Prometheus must support Kubernetes service discovery, which Debian's package lacks.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [kvs.rules.yaml]
scrape_configs:
  - job_name: kvs-server
    kubernetes_sd_configs: &pods
      - role: pod
        kubeconfig_file: kubeconfig # outside
    scheme: https # outside
    tls_config: &api {ca_file: ca.pem, cert_file: client.pem, key_file: client-key.pem} # outside
    relabel_configs:
      - {source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name], regex: kvs-store, action: keep}
      - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: admin, action: keep}
      # While an init container restores a backup, the pod has an address but no server, and would count as down.
      - {source_labels: [__meta_kubernetes_pod_phase], regex: Pending, action: drop}
      - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
      - {source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance], target_label: kvsstore}
      - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
      # Outside: scrape through the API server's proxy.
      - {source_labels: [namespace, pod], separator: /, regex: (.+)/(.+), target_label: __metrics_path__, replacement: "/api/v1/namespaces/$1/pods/$2:9090/proxy/metrics"}
      - {source_labels: [namespace, pod], separator: /, target_label: instance}
      - {target_label: __address__, replacement: API_SERVER}
  - job_name: kvs-operator
    kubernetes_sd_configs: *pods
    scheme: https # outside
    tls_config: *api # outside
    relabel_configs:
      - {source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name], regex: kvs-operator, action: keep}
      - {source_labels: [__meta_kubernetes_pod_container_port_name], regex: admin, action: keep}
      - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
      - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
      # Outside: scrape through the API server's proxy.
      - {source_labels: [namespace, pod], separator: /, regex: (.+)/(.+), target_label: __metrics_path__, replacement: "/api/v1/namespaces/$1/pods/$2:9090/proxy/metrics"}
      - {source_labels: [namespace, pod], separator: /, target_label: instance}
      - {target_label: __address__, replacement: API_SERVER}
