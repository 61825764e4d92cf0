# Sentinels for the members of redis.yaml, in a Deployment, with a password and on a port of their own choice. Each pod has a new address and ID.
apiVersion: apps/v1
kind: Deployment
metadata: {name: sentinel}
spec:
  replicas: 3
  selector: {matchLabels: {app: sentinel}}
  template:
    metadata: {labels: {app: sentinel}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: sentinel
        image: docker.io/library/redis:7
        imagePullPolicy: IfNotPresent
        env: [{name: REDISCLI_AUTH, value: not-a-secret}]
        command:
        - sh
        - -ec
        - |
          master=$(getent hosts redis-0.redis)
          printf '%s\n' 'port 26380' 'requirepass not-a-secret' "sentinel monitor main ${master%% *} 6379 2" 'sentinel auth-pass main not-a-secret' \
            'sentinel down-after-milliseconds main 5000' 'sentinel failover-timeout main 10000' >/tmp/sentinel.conf
          exec redis-server /tmp/sentinel.conf --sentinel
