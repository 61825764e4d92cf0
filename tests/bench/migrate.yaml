# A StatefulSet with one pod that fills its volume, and then keeps writing to 1% of its files.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store}
spec:
  serviceName: store
  replicas: 1
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      terminationGracePeriodSeconds: 5
      containers:
      - name: store
        image: docker.io/library/busybox:1
        imagePullPolicy: IfNotPresent
        env: [{name: FILES, value: "@FILES@"}]
        command:
        - sh
        - -c
        - |
          trap 'exit 0' TERM
          cd /data
          if [ ! -e full ]; then
            n=0
            while [ $n -lt $FILES ]; do n=$((n + 1)); dd if=/dev/urandom of=f$n bs=1M count=16 2>/dev/null; done
            truncate -s @SPARSE@G sparse
            sync
            : >full
          fi
          while :; do
            n=0
            while [ $n -le $((FILES / 100)) ]; do
              n=$((n + 1))
              dd if=/dev/urandom of=f$n bs=128k count=1 seek=$((RANDOM % 128)) conv=notrunc 2>/dev/null
            done
            sleep 1 & wait
          done
        readinessProbe: {exec: {command: [test, -e, /data/full]}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
