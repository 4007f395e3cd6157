apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsStore
metadata:
  name: orders
spec:
  tls: {mode: Server, secretName: orders-certificate}
  networkPolicy: {mode: Disabled}
  disruption: {budget: Disabled}
  scheduling:
    spread: Required
    topologyKey: topology.kubernetes.io/zone
    nodeSelector: {disk: fast}
    tolerations: [{key: dedicated, operator: Equal, value: kvs, effect: NoSchedule}]
    affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms: [{matchExpressions: [{key: arch, operator: In, values: [amd64]}]}]
    topologySpreadConstraints:
    - {maxSkew: 2, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}
    priorityClassName: important
  podTemplate:
    metadata: {labels: {team: shop}, annotations: {example.com/scrape: "false"}}
    spec:
      terminationGracePeriodSeconds: 90
      volumes: [{name: scratch, emptyDir: {sizeLimit: 16Mi}}]
      containers:
      - name: kvs-server
        env: [{name: TZ, value: UTC}]
        volumeMounts: [{name: scratch, mountPath: /tmp}]
      - name: proxy
        image: registry.example/proxy:1
        ports: [{containerPort: 8443}]
  update: {strategy: OnDelete, rollout: Paused}
