# A client that writes to the primary all the time, through the Service that applications use. Its log has a line for each acknowledged
# write: the time and the row.
apiVersion: v1
kind: Pod
metadata: {name: writer, labels: {app: writer}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: writer
    image: docker.io/library/postgres:17
    imagePullPolicy: IfNotPresent
    env:
    - {name: PGHOST, value: db-rw}
    - {name: PGUSER, value: postgres}
    - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: db, key: superuser}}}
    - {name: PGCONNECT_TIMEOUT, value: "2"}
    command:
    - bash
    - -c
    - |
      until psql -qc 'CREATE TABLE IF NOT EXISTS written (n bigserial PRIMARY KEY)'; do sleep 1; done
      while sleep 0.02; do
        if row=$(psql -qAtc 'INSERT INTO written DEFAULT VALUES RETURNING n' 2>/dev/null); then echo "$EPOCHREALTIME $row"; fi
      done
