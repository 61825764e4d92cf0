# Messages of Kubernetes and of the engines, and what they mean. The first row that matches a finding applies.
#
#   codes     the findings; by default those that quote a log, a probe or the error of a client
#   engines   the engines; by default all. A row with the message, the setting or the repair of one engine must name it.
#   texts     one of them is in the evidence of the finding, or in the error that its member logs, in any case; written in lower case
#   variant   or the finding has this `Variant`: our own words are never searched
#   when, unless  a message is a hypothesis: all of these facts (`Fact`) must be true, or none of them. Otherwise it is only quoted.
#   cause     replaces the predicate; begins with a verb, and {its} becomes "their" for several objects
#   critical  raises the severity
#   common    the texts also occur in the logs of healthy servers, so only the last lines count
#   cumulative  all such rows that match add their options
#   suspect   a finding with this code, if there is one, is the cause of this one
#   why       replaces the consequence
#   options   "ACTION", "ACTION => COMMAND" or "ACTION => COMMAND; REMARK". The remark is left out if `suggestions` withholds the command.
#             A command that only reads is written out, without "kubectl". One that changes something has a name (`Named`), such as
#             FAILOVER or DELETE_POD, and its condition in the action.
#             Repairs in place (`Cure`) are written like "DEBUG postgres-lock", with a script of repairs.yaml, or like "EXEC resume-replay", with a repair of the engine.
#
# A row does not match if none of its options applies.
# {word} is replaced (`Surroundings::value`). An option with a word that has no value is omitted; a row with such a word in `why` does not match.

# Admission

- codes: [pod-missing]
  texts: [failed calling webhook]
  cause: cannot be created while an admission webhook fails
  why: no pod that the webhook selects can be created; do not delete other pods
  options:
    - bring the server of the webhook back, with a valid certificate; if it was uninstalled, delete its configuration => get validatingwebhookconfigurations,mutatingwebhookconfigurations
- codes: [pod-missing]
  texts: [admission webhook, validatingadmissionpolicy]
  cause: is refused by an admission policy
  why: every pod that is deleted now stays missing, too
  options: &template
    - correct the pod template where it is managed, or get an exception from the policy => get statefulset {set} -n {ns} -o yaml
- codes: [pod-missing]
  texts: [failed quota]
  cause: lacks requests or limits that a ResourceQuota requires
  options:
    - add them to the template, also for init containers => describe resourcequota -n {ns}
- codes: [pod-missing]
  texts: [exceeded quota, insufficient quota]
  cause: is refused by a ResourceQuota
  options:
    - raise the quota, or free what it counts => describe resourcequota -n {ns}
- codes: [pod-missing]
  texts: [violates podsecurity, security context constraint]
  cause: is refused by the pod security policy of {its} namespace
  why: every pod that is deleted now stays missing, too
  options: *template
- codes: [pod-missing]
  texts: [usage per container, usage per pod, usage per persistentvolumeclaim, limit to request ratio]
  cause: is refused by a LimitRange
  options:
    - change the requests and limits in the template, or the range => describe limitrange -n {ns}
- codes: [pod-missing]
  texts: [error looking up service account, no priorityclass with name, runtimeclass]
  cause: refers to an object that does not exist
  options:
    - create that object, or correct its name in the template => get statefulset {set} -n {ns} -o yaml
- codes: [pod-missing]
  texts: ["is invalid:"]
  cause: has an invalid template
  options:
    - correct the template; a name of a StatefulSet must not be longer than 52 characters => get statefulset {set} -n {ns} -o yaml
- codes: [pod-missing]
  texts: [because it is being terminated]
  cause: is in a namespace that is being deleted
  critical: true
  why: its PVCs are deleted with the namespace, and this cannot be undone
  options:
    - set the reclaim policy of every PV to Retain now => RETAIN_VOLUME

# Provisioning

- codes: [pvc-pending]
  variant: no-default-class
  texts: [no storage class is set]
  cause: has no StorageClass
  options:
    - mark a class as default (storageclass.kubernetes.io/is-default-class=true); since Kubernetes 1.28 pending PVCs then get it => get storageclass
    - or name a class in volumeClaimTemplates, which needs a new StatefulSet and new PVCs
- codes: [pvc-pending]
  variant: unknown-class
  texts: [storageclass.storage.k8s.io]
  cause: requests a StorageClass that does not exist
  options:
    - create a class of that name => get storageclass
    - or name another one in volumeClaimTemplates, which needs a new StatefulSet and new PVCs
- codes: [pvc-pending]
  texts: [externalprovisioning]
  cause: gets no response from {its} provisioner
  options:
    - check that the CSI driver is installed, and read the log of its controller => get csidrivers
- codes: [pvc-pending]
  texts: [provisioningfailed]
  cause: cannot be provisioned
  options:
    - "correct what the provisioner reports: its quota, capacity or permissions, or the size and access mode of the PVC => describe pvc {pvc} -n {ns}"

# Scheduling. The scheduler lists a reason for every node, so those of volumes come first.

- codes: [pod-pending]
  texts: [exceed max volume count]
  cause: fits on no node, because the attach limit is reached
  cumulative: true
  options:
    - add a node in the zone of the volume of {unpinned}
    - move other pods with volumes away => get volumeattachments
- codes: [pod-pending]
  texts: [didn't find available persistent volumes, did not have enough free storage]
  cause: fits on no node, because none can provide {its} volume
  cumulative: true
  options:
    - add a PV or storage capacity that matches the class and the size of its PVC => describe pvc {pvc} -n {ns}
- codes: [pod-pending]
  texts: [insufficient cpu, insufficient memory, insufficient ephemeral, insufficient hugepages, too many pods]
  cause: fits on no node, because {its} requests exceed the free resources
  cumulative: true
  options:
    - free resources on a node that can use its volumes, or lower the requests in the template => describe pod {pod} -n {ns}
- codes: [pod-pending]
  texts: [anti-affinity rules, topology spread constraints, didn't have free ports]
  cause: fits on no node, because other pods exclude it
  cumulative: true
  options:
    - add a node that can use the volumes of {unpinned}
    - move those pods; a relaxed rule would let members share a node => get pods -n {ns} -o wide
- codes: [pod-pending]
  texts: [volume node affinity conflict, match persistentvolume's node affinity, no available volume zone]
  cause: fits on no node that can use {its} volume
  cumulative: true
  options:
    - check the taints, labels and resources of {pinned}, the only node with its volume => describe node {pinned}
    - add a node in the zone of the volume of {unpinned}, or make one there schedulable => describe pv {pv}
- codes: [pod-pending]
  texts: [untolerated taint, that the pod didn't tolerate, node affinity/selector, were unschedulable]
  cause: fits on no node, because of taints, cordons or labels
  cumulative: true
  options:
    - compare the nodes with the selector and the tolerations of the template => get nodes --show-labels

# Starting

- codes: [pod-pending, volume-not-attached]
  texts: [invalidvolume.notfound, code = notfound desc = volume, could not find disk, resourcenotfound]
  cause: has no disk at the storage provider
  critical: true
  options:
    - restore the disk from a snapshot, and create the PV again with its ID => get pv {pv} -o yaml
    - or start {replica} empty, and resync it from the other members => REBUILD
- codes: [pod-pending]
  texts: [multi-attach error, already attached, volumeinuse, is still being used]
  cause: waits for a volume that is still attached to another node
  options:
    - find that node; detach the volume only if it is no longer mounted there => get volumeattachments
- codes: [pod-pending]
  texts: [fsck, wrong fs type, bad superblock, structure needs cleaning]
  cause: cannot mount a volume with a damaged or unexpected file system
  critical: true
  options:
    - take a snapshot of the disk, then check its file system on the node => describe pv {pv}
    - or start {replica} empty, and resync it from the other members => REBUILD
- codes: [pod-pending]
  texts: [not found in the list of registered csi drivers, does not contain driver]
  cause: is on a node without the CSI driver of {its} volume
  options:
    - start the node plugin of the driver there => get csinode {node} -o yaml
- codes: [pod-pending, pod-not-ready]
  texts: [createcontainerconfigerror, "secret '", "configmap '", non-existent secret key, non-existent config key]
  cause: cannot start with {its} configuration
  options:
    - create the missing Secret, ConfigMap or key with its previous content, or correct the template => describe pod {pod} -n {ns}
- codes: [pod-pending]
  texts: [setting volume ownership]
  cause: waits while the kubelet applies fsGroup to every file
  options:
    - "do not delete it while the number of files grows; `fsGroupChangePolicy: OnRootMismatch` avoids this next time"
- codes: [pod-pending]
  texts: [mountvolume., attachvolume., mapvolume., unable to attach or mount]
  cause: cannot mount a volume
  options:
    - check the disk or the file server, and the log of the storage driver on the node => describe pod {pod} -n {ns}
- codes: [pod-pending, pod-not-ready]
  texts: [no match for platform, no matching manifest for]
  cause: has no image for the architecture of {its} node
  options:
    - select nodes with another architecture, or use another image => get nodes -L kubernetes.io/arch
- codes: [pod-pending, pod-not-ready]
  texts: [imagepullbackoff, errimagepull, invalidimagename, errimageneverpull]
  cause: cannot pull {its} image
  why: other members run with the current template, but {corrected} keeps its old revision
  options:
    - delete the pod, and the new one gets the current template => DELETE_POD; its PVCs are kept
- codes: [pod-pending, pod-not-ready]
  texts: [imagepullbackoff, errimagepull]
  cause: cannot pull {its} image
  why: Bitnami has moved old tags to bitnamilegacy, which gets no updates
  options:
    - if the node reaches the registry, use that, then run `status` again => LEGACY_IMAGES; change the manifest, too
- codes: [pod-pending, pod-not-ready]
  texts: [imagepullbackoff, errimagepull, invalidimagename, errimageneverpull]
  cause: cannot pull {its} image
  why: other members may fail in the same way when they restart
  options:
    - correct the name, the tag or the pull secret in the template, then check the status again => describe pod {pod} -n {ns}
- codes: [pod-pending]
  texts: [failed to create pod sandbox, network is not ready]
  cause: gets no network or sandbox on {its} node
  options:
    - check the CNI plugin, its free addresses and the container runtime of the node => describe node {node}
- codes: [pod-not-ready, pod-stuck-terminating]
  variant: node-reported-down
  cause: is on a node that is NotReady
  options:
    - ask an administrator to bring the node back => describe node {node}
- codes: [pod-not-ready]
  texts: [evicted]
  cause: was evicted by the kubelet
  options:
    - set requests and limits for the resource that ran out, or free it on the node => describe pod {pod} -n {ns}
- codes: [pod-restarting, pod-not-ready]
  texts: [oomkilled]
  cause: runs out of memory
  why: the container exceeded its memory limit of {memory}
  options:
    - raise the limit, then run `status` again => MORE_MEMORY; change the manifest, too
- codes: [pod-restarting, pod-not-ready]
  texts: [oomkilled]
  cause: runs out of memory
  why: the container exceeded its memory limit of {memory}
  options: &memory
    - raise the memory limit, or lower the heap and cache sizes of the database => describe pod {pod} -n {ns}
- codes: [pod-restarting, pod-not-ready]
  texts: [oomkilled]
  cause: runs out of memory
  options: *memory

# Disks and permissions

- texts: [too many open files]
  cause: has too many open files
  options:
    - raise the limit of open files in the container runtime of its node => describe node {node}
- engines: [postgres, patroni, citus, generic]
  texts: [could not resize shared memory segment]
  cause: has no space left in /dev/shm
  options:
    - mount a larger emptyDir with medium Memory at /dev/shm
- texts: [inotify]
  cause: has reached the inotify limits of {its} node
  common: true
  options:
    - raise fs.inotify.max_user_watches and max_user_instances on the node => describe node {node}
- texts: [no space left, disk quota exceeded, disk is full, disk full, out of disk space]
  cause: has no disk space left
  critical: true
  suspect: volume-full
  why: do not delete WAL, binary logs or data files to free space
  options:
    - expand the volumes, if one of them is the full disk => RESIZE; they cannot shrink again
    - find the full disk in the log => logs {pod} -c {crashed} -n {ns} --previous
    - see what fills the volume of {only} => DEBUG usage
    - free space, or move the data to a larger disk
- texts: [read-only file system]
  when: [outside-claims]
  cause: cannot write to a read-only path outside {its} PVCs
  why: the root file system, a ConfigMap or a Secret is read-only by design; its storage has not failed
  options:
    - mount an emptyDir at that directory, or turn off `readOnlyRootFilesystem` in the template => describe pod {pod} -n {ns}
- texts: [read-only file system]
  cause: cannot write to a read-only file system
  critical: true
  why: the kernel remounts a volume read-only after an I/O error; or the path is in a read-only mount of the template
  options:
    - check the storage system, and the kernel log of the node => describe pv {pv}
    - when the storage works again, delete the pod, so that the volume is mounted again => DELETE_POD; its PVCs are kept
- texts: [input/output error, stale file handle, transport endpoint is not connected]
  cause: gets I/O errors from {its} volume
  critical: true
  options:
    - check the storage system, and the kernel log of the node => describe pv {pv}
    - when the storage works again, delete the pod, so that the volume is mounted again => DELETE_POD; its PVCs are kept
- texts: [lost+found]
  cause: finds lost+found in {its} data directory
  options:
    - remove it if it is empty; a check of the file system may create it again => DEBUG lost-found
    - put the data into a subdirectory of the volume (subPath, PGDATA); move existing data there first

# Credentials

- engines: [postgres]
  codes: [probe-failed]
  texts: ['fatal: role "']
  unless: [only-logged]
  cause: has a user that the database rejects
  critical: true
  why: PostgreSQL creates the user of its pod only when it is initialised
  options:
    - set POSTGRES_USER in the pod template to the superuser that created the data, and put its password into the Secret
- engines: [redis]
  codes: [pod-not-ready, probe-failed]
  texts: [wrongpass, authentication failed]
  cause: has a password that the database rejects
  why: Redis reads its password only when it starts
  unless: [only-logged]
  options:
    - if you know the previous password of {rejecting}, type it to add that of the pod => EXEC reset-password
    - or restart {rejecting}, which loses the data that it does not save => RESTART; it first lists the risks, and their override
- texts: &passwords
    - password authentication failed
    - access denied for user
    - wrongpass
    - authentication failed
    - authenticationfailed
    - unable to authenticate user
    - username and/or password are incorrect
    - invalid credentials
  cause: has a password that the database rejects
  why: pvc/{pvc} is {older} older than the StatefulSet, so it probably has the password of an earlier installation
  unless: [only-logged]
  common: true
  options:
    - &reset unless clients have a newer password, set that of the pod => RESET_PASSWORD; the member restarts, and keeps its data
    - put the old password into the Secret, or set the new one in the database
    - if both have the new one, restart {rejecting}, whose variables have the old one => RESTART
    - or, only if the old data is not needed, reinstall with a new PVC
- texts: *passwords
  when: [new-volume, restarted]
  unless: [only-logged, others-serve]
  cause: has a password that the database rejects
  why: its Secret has changed, or a restart interrupted its initialisation and the password was never set
  common: true
  options:
    - *reset
    - if it has never served, give its probes more time, and start again with a new PVC
- texts: *passwords
  cause: has a password that the database rejects
  why: a database reads the password from its Secret only when it is initialised or, like Redis, when it starts
  unless: [only-logged]
  common: true
  options:
    - *reset
    - put the previous password into the Secret, or set the new one in the database
    - if both have the new one, restart {rejecting}, whose variables have the old one => RESTART
- codes: [probe-failed]
  engines: [mysql, mariadb]
  texts: [error 2002, error 2003]
  options:
    - "{alive} takes part in replication; if it has another socket or port, set MYSQL_UNIX_PORT or MYSQL_TCP_PORT in its container"
- texts: &expired [certificate has expired, certificate expired, certificateexpiredexception, certificate_expired]
  when: [others-serve]
  cause: cannot connect because a certificate has expired
  why: the members that serve may still have the old certificate in memory
  common: true
  options:
    - renew the certificate if its Secret has the expired one; then make the other members reload it
- texts: *expired
  cause: uses a certificate that has expired
  common: true
  options:
    - renew the certificate, then reload or restart the members one at a time
- texts: [signed by unknown authority, pkix path building failed, certificate verify failed, certificate is valid for]
  cause: does not trust a certificate
  common: true
  options:
    - give all members the same CA, and certificates for their DNS names

# Members

- codes: [volume-not-attached]
  variant: attached-elsewhere
  why: "{alive} still takes part in replication, so its old process runs: do not detach the volume, or mark that node out of service"
  options:
    - repair the kubelet of that node, or power its machine off => get nodes
- codes: [separate-cluster]
  variant: founder
  why: the PVC of {original} is older than those of the other members, so it probably has the data; do not empty it
  options:
    - save the writes of the other members, then empty them, and add them to {original}
- codes: [replica-disconnected]
  engines: [redis]
  texts: [unable to auth]
  cause: cannot log in to {its} primary
  why: it has started {later} after {primary}, and each server keeps the password that its Secret had at its start
  options:
    - if the Secret has a new password on purpose, let {primary} accept both; then `restart` gives the new one to all => SHARE_PASSWORD
    - otherwise put the previous password into the Secret, and delete {pod}
- codes: [replica-disconnected]
  texts: [access denied for user, authentication requires secure connection, authentication failed, unable to auth]
  cause: cannot log in to {its} primary
  options:
    - create the account for replication on the primary, or make it agree with the settings of the replica; then start replication
- codes: [replica-disconnected]
  engines: [mysql, mariadb]
  texts: [error 1236, error 13114]
  cause: needs binary logs that {its} primary does not provide
  options:
    - re-clone it from the primary => REBUILD
- codes: [member-not-serving]
  texts: [quorum]
  unless: [only-logged]
  suspect: pod-not-ready

# PostgreSQL

- engines: &postgres [postgres, patroni, citus]
  texts: [database files are incompatible with server]
  cause: has data of another version of the database
  options: &version
    - with the previous image, follow the upgrade procedure of the database; do not delete the PVC => rollout history statefulset/{set} -n {ns}
- engines: *postgres
  texts: [could not locate required checkpoint, incorrect checksum in control file, 'global/pg_control": no such file']
  cause: has damaged data files
  critical: true
  options: &damaged
    - &reclone if the other members have all data, re-clone {replica} from them => REBUILD
    - &failover if it was the primary, continue with the data of a replica => FAILOVER
    - &backup restore a backup if no member has the data; repair tools discard data
    - or copy the volume, and repair its files in a shell => SHELL
- engines: *postgres
  texts: [could not locate a valid checkpoint record, invalid primary checkpoint record]
  cause: has damaged data files
  critical: true
  options:
    - *reclone
    - *failover
    - *backup
    - "without a backup or a replica, reset the WAL: transactions since the last checkpoint are LOST or half applied, so dump and restore afterwards => SALVAGE postgres-wal; `undo` returns to the copy"
- engines: *postgres
  texts: [replication checkpoint has wrong magic, replication slot checkpoint has wrong checksum]
  cause: has a damaged replorigin_checkpoint file
  critical: true
  options:
    - *reclone
    - "delete it: tables are kept, but logical subscriptions may apply changes twice => DEBUG postgres-origins"
- engines: *postgres
  texts: [auto.conf" contains errors]
  unless: [only-logged]
  cause: has an invalid setting in postgresql.auto.conf
  options:
    - start {only} without any setting of ALTER SYSTEM; they stay in postgresql.auto.conf.bad => DEBUG postgres-settings
    - find the setting in the log => logs {pod} -c {logs} -n {ns} --previous
    - correct its line in a shell => SHELL
- engines: *postgres
  # The log has two spaces, its excerpt one.
  texts: ['fatal:  could not access file', 'fatal: could not access file']
  when: [restarted]
  unless: [only-logged]
  cause: preloads a library that {its} image lacks
  options:
    - if ALTER SYSTEM has set shared_preload_libraries, remove that setting, with all its libraries => DEBUG postgres-libraries
    - otherwise correct the setting in the arguments or the configuration file
- engines: *postgres
  texts: [has already been removed]
  cause: needs WAL that the primary has removed
  common: true
  options:
    - "re-clone it from the primary (Patroni: `patronictl reinit`) => REBUILD"
- engines: *postgres
  texts: [is not a child of this server's history, is not in this server's history, forked off current database system timeline]
  cause: has diverged from the primary
  critical: true
  options:
    - "save the data that you need from it, then run `pg_rewind` or re-clone it (Patroni: `patronictl reinit`) => REBUILD"
- engines: *postgres
  texts: [system id mismatch, system identifier differs]
  cause: has the data of another cluster
  critical: true
  why: the primary may be the one that has started empty
  options: &foreign
    - find out which cluster has the right data; then re-clone the other members, or restore the previous cluster ID
- engines: *postgres
  texts: [insufficient parameter settings, is a lower setting than on the]
  cause: has a lower limit in {its} configuration than the primary
  options:
    - raise the setting on its volume to the value of the primary => DEBUG postgres-limit
    - raise it in the template if an argument sets it there, and for new replicas
- engines: *postgres
  texts: [has invalid permissions]
  unless: [file-share]
  cause: rejects the permissions of {its} data directory
  options:
    - keep fsGroup from changing the mode at each mount, and correct it on {only} => CHMOD postgres-mode; add the policy to the manifest, too
    - "or give it mode 0700 in an init container"
- engines: *postgres
  texts: [has wrong ownership]
  unless: [file-share]
  cause: does not own {its} data directory
  options:
    - &chown if the volume has data of another user, give it to the user of {only} => CHOWN; its helper pods run as root
    - set runAsUser to the owner of the files, or change their owner in an init container
- engines: *postgres
  texts: [has invalid permissions, has wrong ownership]
  cause: rejects the permissions of {its} data directory
  options:
    - "give it to runAsUser with mode 0700 in an init container, and set `fsGroupChangePolicy: OnRootMismatch`"
    - on NFS, correct the user mapping of the export instead
- engines: *postgres
  texts: [postmaster.pid" is empty, bogus data in lock file "postmaster.pid]
  cause: has a damaged lock file
  options: &lock
    - only if no other pod mounts the volume, delete postmaster.pid; no data is lost => DEBUG postgres-lock
    - see which pods use the volume => describe pvc {pvc} -n {ns}
- engines: *postgres
  texts: [postmaster.pid" already exists]
  cause: finds the lock file of another server, or of an earlier one
  options: *lock
- engines: *postgres
  texts: [too many clients, remaining connection slots]
  unless: [serves]
  cause: has no free connections
  codes: [pod-not-ready, probe-failed]
  critical: true
  options:
    - for now, end the idle sessions; their clients must reconnect => EXEC end-idle-sessions
    - &more-connections if the clients need more, raise max_connections, which restarts {only} => MORE_CONNECTIONS; change the manifest, too
    - &find-clients find the clients that keep connections open; add a pooler, or raise the limit
- texts: [too many clients, too many connections, max number of clients]
  unless: [serves]
  cause: has no free connections
  codes: [pod-not-ready, probe-failed]
  critical: true
  options: &connections
    - *find-clients
    - *more-connections
    - if no client can be stopped, restart {rejecting} => RESTART; it first lists the risks, and their override
- texts: [too many clients, remaining connection slots, too many connections, max number of clients] # an Event alone is not critical
  unless: [serves]
  cause: has no free connections
  codes: [pod-not-ready]
  options: *connections
- texts: &uninitialised [superuser password is not specified, password option is not specified, environment variable is empty or not set]
  when: [new-volume]
  cause: has no password for {its} initialisation
  options: &variable
    - set the variable that the log names => logs {pod} -c {logs} -n {ns} --previous
- texts: *uninitialised
  cause: has no password for {its} initialisation
  why: its data directory is empty; if it should have data, check the mount path first
  options: *variable

# MySQL, MariaDB

- engines: &mysql [mysql, mariadb]
  texts: &galera [may not be safe to bootstrap, is not safe to bootstrap, failed to reach primary view]
  when: [others-serve]
  cause: does not find the Galera cluster, although that runs
  suspect: service-missing
  options:
    - check its cluster address and the network to the other members; do not bootstrap it => logs {pod} -c {logs} -n {ns} --previous
- engines: *mysql
  texts: *galera
  cause: finds no Galera cluster to join
  critical: true
  why: after all members have stopped, only the one with the newest data may start the cluster
  options:
    - start the cluster again from the member with the newest data => RECOVER; data on members that cannot be read is discarded
    - if other members accept queries, check the network to them
- engines: *mysql
  texts: [cannot downgrade, downgrade is only permitted, invalid mysql server downgrade, upgrade after a crash is not supported, unsupported redo log format, invalid mysql server upgrade]
  cause: has data of another version of the database
  options: *version
- engines: *mysql
  texts: [database page corruption, missing file_checkpoint, missing mlog_checkpoint]
  cause: has damaged data files
  critical: true
  options:
    - *reclone
    - *failover
    - *backup
    - "or start the server in a shell with --innodb-force-recovery=1, raise that until it runs, and dump the data; from 4 on, it may destroy data => SHELL"
- engines: *mysql
  texts: [bad magic header in tc log]
  cause: has a damaged tc.log
  critical: true
  options:
    - *reclone
    - *failover
    - "delete tc.log: only the outcome of transactions that were being committed is lost => SALVAGE mariadb-coordinator"
    - *backup
- texts: [unable to lock ./ibdata1, can't lock aria control file, unable to lock the lock file, failed to obtain node locks, failed to acquire lock on file]
  cause: finds {its} data directory locked by another process
  options:
    - find the other pod or the old node that uses the volume; do not delete the lock while it runs => describe pvc {pvc} -n {ns}
- engines: *mysql
  texts: [aria recovery failed, not a valid aria control file, size of control file is smaller than expected]
  cause: cannot use {its} Aria log
  critical: true
  options:
    - *reclone
    - *failover
    - "delete the Aria log: InnoDB tables are kept, but the last changes of Aria tables, such as accounts, may be lost => SALVAGE mariadb-aria"
    - *backup

# Redis

- engines: [redis]
  texts: [can't handle rdb format version]
  cause: has data of another version of the database
  options: *version
- engines: [redis]
  texts: [bad file format reading the append only file, unexpected end of file reading the append only]
  cause: has damaged data files
  critical: true
  options:
    - &resync start {replica} empty, and resync it from the master => REBUILD
    - *failover
    - "without a replica, cut the append-only file: all writes after the damage are LOST => SALVAGE redis-aof; `undo` returns to the copy"
    - *backup
- engines: [redis]
  texts: [short read or oom loading db, wrong rdb checksum]
  cause: has damaged data files
  critical: true
  options:
    - *resync
    - *failover
    - no tool repairs an RDB file; examine it with `redis-check-rdb`, or replace it with a backup => SHELL
    - only if the data is a cache, start {only} EMPTY => SALVAGE redis-rdb
- engines: [redis]
  texts: [can't load module from]
  cause: cannot load a module
  why: CONFIG REWRITE copies the modules of the arguments to the configuration file, and no module can be loaded twice
  options:
    - remove the `loadmodule` lines of such modules from the configuration file => SHELL
- engines: [redis]
  texts: [corrupted cluster config file]
  cause: has damaged data files
  critical: true
  options:
    - *resync
    - or remove the damaged line from nodes.conf in a shell => SHELL

# MongoDB

- engines: [mongodb]
  texts: [featurecompatibilityversion, wrong mongod version, too recent to start up]
  unless: [only-logged]
  cause: has data of another version of the database
  options: *version
- engines: [mongodb]
  texts: [wt_try_salvage, wt_panic, wiredtiger metadata corruption]
  cause: has damaged data files
  critical: true
  options:
    - *reclone
    - *backup
    - "without a backup, repair {only}: documents that cannot be read are LOST => SALVAGE mongodb; `undo` returns to the copy"
- texts: [requires a cpu with avx, illegal instruction, exec format error, cpu does not support x86-64]
  cause: has an image that the CPU of {its} node cannot run
  options:
    - select nodes with another CPU, or use another image => describe node {node}

# Cassandra

- engines: [cassandra]
  # Only a node with an empty volume joins the ring.
  texts: [cancelling join, necessary replicas for strict consistency, required to move the data consistently is down, unable to find sufficient sources]
  cause: has an empty volume, and cannot join while a node of the ring is down
  options: &replace
    - if the volume of {former} is lost for good, remove that node, and give {pod} its rows from the others => REPLACE_NODE
    - otherwise bring that node or its volume back; it cannot return after its removal
- engines: [cassandra]
  codes: [separate-cluster]
  variant: started-empty
  options: *replace
- engines: [cassandra]
  texts: [saved cluster name, differs from previous data center, differs from previous rack, cannot change the number of tokens]
  cause: has a configuration that contradicts {its} data
  options:
    - return to the previous value in the configuration => rollout history statefulset/{set} -n {ns}
- engines: [cassandra]
  texts: [commitlogreadexception, commitlogreplayexception, corruptsstableexception]
  cause: has damaged data files
  critical: true
  options:
    - move the damaged file away in a shell; its data is lost on this node => SHELL
    - when the node runs without that file, run `nodetool repair`
- engines: [cassandra]
  texts: [unable to gossip with any, seed provider lists no seeds]
  cause: cannot reach a seed
  suspect: service-missing
  options:
    - check the seeds, their DNS names and the NetworkPolicies => get networkpolicies,services -n {ns}

# Elasticsearch, OpenSearch

- engines: [elasticsearch, generic] # programs such as SonarQube embed it
  texts: [max virtual memory areas vm.max_map_count]
  unless: [only-logged]
  cause: needs a higher vm.max_map_count on {its} node
  options:
    - set vm.max_map_count=262144 on the nodes, or `node.store.allow_mmap=false`
- engines: [elasticsearch]
  texts: [cannot downgrade a node, cannot upgrade a node from version, indexformattoo]
  cause: has data of another version of the database
  options: *version
- engines: [elasticsearch]
  texts: [different cluster uuid]
  cause: has the data of another cluster
  options: *foreign

# etcd, ZooKeeper, Kafka

- engines: [etcd]
  texts: [permanently removed from the cluster, has already been bootstrapped, "is out of range [lastindex", member count is unequal]
  cause: has data that does not match the member list of {its} cluster
  options:
    - if the others have a quorum, replace it with a new member => REBUILD
    - "or run `etcdctl member remove` and `member add`, and start it empty with initial-cluster-state=existing"
    - without a quorum, start the cluster again from the member with the newest data => RECOVER
- engines: [etcd]
  texts: [cluster id mismatch]
  cause: has the data of another cluster
  options: *foreign
- engines: [etcd, zookeeper, consul, vault]
  texts: [crc mismatch, failed to recover v3 backend, "freepages: failed to get all reachable pages", crc check failed, is older than the last zxid]
  cause: has damaged data files
  critical: true
  options: *damaged
- engines: [kafka]
  texts: [inconsistentclusteridexception, invalid cluster.id, inconsistent_cluster_id]
  cause: has the data of another cluster
  why: its volume has another cluster ID than its configuration or its controllers
  options:
    - restore the previous cluster ID, or the data of ZooKeeper or of the controllers; with the new ID, they do not know its topics
- engines: [kafka]
  texts: [inconsistentbrokeridexception, inconsistentnodeidexception, doesn't match stored broker.id, doesn't match previous node id]
  cause: has a configuration that contradicts {its} data
  options:
    - return to the previous broker ID in the configuration => rollout history statefulset/{set} -n {ns}
- engines: [kafka]
  texts: [failed authentication due to]
  cause: cannot log in to the other nodes
  options:
    - give all nodes the same SASL credentials and the same CA
- engines: [kafka]
  texts: [zookeeperclienttimeoutexception, unable to register with the controller quorum]
  cause: cannot reach ZooKeeper or {its} controllers
  options:
    - check their state first => stateful status -n {ns}

# RabbitMQ, others

- engines: [rabbitmq]
  texts: [timeout_waiting_for_tables, waiting for mnesia tables]
  cause: waits for the node that stopped last
  why: with OrderedReady, {blocked} is not created while this one is not ready
  options:
    - let all pods start (podManagementPolicy Parallel, or a readiness probe that only pings)
    - or run `rabbitmqctl force_boot`, which discards what the other nodes have accepted since this one stopped
- engines: [rabbitmq]
  texts: [timeout_waiting_for_tables, waiting for mnesia tables]
  cause: cannot get {its} tables from the other nodes
  options:
    - start the node that stopped last; if the others run, compare the Erlang cookies and check the network => logs {pod} -c {logs} -n {ns} --tail 100
- engines: [rabbitmq]
  texts: [inconsistent_cluster, "thinks it's clustered with"]
  cause: has data that does not match the member list of {its} cluster
  options:
    - if the other nodes have all queues, run `rabbitmqctl forget_cluster_node` there, and start this one empty
- engines: [rabbitmq]
  texts: [invalid challenge reply, check the erlang cookie, erlang cookie is identical]
  cause: has another Erlang cookie than the other nodes
  options:
    - put the previous cookie into the Secret
- engines: [rabbitmq]
  texts: [required feature flag, incompatible_feature_flags]
  cause: has data of another version of the database
  options: *version
- engines: [cockroachdb]
  texts: [clock synchronization error]
  cause: has a clock that differs from the other nodes
  options:
    - synchronise the clock of its node => describe node {node}
- engines: [clickhouse]
  texts: [suspiciously many]
  cause: has damaged data files
  critical: true
  options: *damaged

# Any engine. These texts also occur in the messages above.

- texts: [got signal 11, segmentation fault, sigsegv]
  cause: crashes with a segmentation fault
  options:
    - look for a known defect of this version, or damaged data, in the stack trace => logs {pod} -c {logs} -n {ns} --previous
- texts: [bus error, sigbus, exit code 135]
  cause: crashes with a bus error
  why: usually its node has huge pages that the pod may not use, or /dev/shm is full
  options:
    - request huge pages in the template, or turn them off in the database => describe node {node}
- texts: ["tcp://10.", "tcp://172.", port is deprecated]
  codes: [pod-restarting]
  unless: [only-logged]
  cause: takes a variable of a Service for {its} own setting
  why: service/{linked} puts a variable NAME_PORT=tcp://ADDRESS into every pod of the namespace
  options:
    - "set `enableServiceLinks: false` in the template, then delete the pod"
- texts: [command not found, executable file not found]
  codes: [pod-restarting, pod-not-ready]
  unless: [only-logged]
  cause: runs a program that {its} image does not have
  options:
    - change that probe or command in the template, or return to an image that has it => rollout history statefulset/{set} -n {ns}
- texts: [outofmemoryerror, cannot allocate memory, out of memory]
  cause: runs out of memory
  common: true
  options:
    - raise the memory limit together with the heap size of the database => describe pod {pod} -n {ns}
- texts: [unrecognized configuration parameter, contains errors, unknown variable, unknown setting, fatal config file error, unrecognized option, configexception, "invalid yaml", flag provided but not defined]
  unless: [only-logged]
  cause: has an invalid configuration
  why: other members may fail in the same way when they restart
  options:
    - correct the setting that the log names => logs {pod} -c {logs} -n {ns} --previous
- texts: [permission denied for] # SQL, not a file
  codes: [pod-restarting, pod-not-ready, probe-failed]
- texts: &unresolved [could not translate host name, unknownhostexception, no such host, name or service not known, nxdomain, can't resolve instance hostname, failed to resolve hostname]
  cause: cannot resolve a host name
  why: "{unresolved}"
  suspect: service-missing
  common: true
  options:
    - correct that, or the name in the configuration => get services -n {ns}
- texts: *unresolved
  cause: cannot resolve a host name
  suspect: service-missing
  common: true
  options:
    - check the name, and DNS; a pod that is not ready has a name only with publishNotReadyAddresses => get services -n {ns}
- texts: &denied [": permission denied", (permission denied), '"permission denied', "'permission denied", accessdeniedexception, operation not permitted, errno 13, "errno: 13"]
  when: [file-share]
  cause: has no permission for a file
  why: its volume is an NFS or SMB share, which ignores fsGroup and may allow neither chown nor locks
  common: true
  options:
    - use a StorageClass with disks, or set the owner in the export or the mount options => describe pv {pv}
- texts: *denied
  unless: [outside-claims, serves]
  cause: has no permission for a file
  common: true
  options:
    - let the kubelet make the volume writable, then run `status` again => FS_GROUP; add that to the manifest, too
    - *chown
    - compare runAsUser and fsGroup with the owner of the files; a hostPath ignores fsGroup, and needs `chown` on its node => get statefulset {set} -n {ns} -o yaml
- texts: *denied
  cause: has no permission for a file
  common: true
  options:
    - compare runAsUser and fsGroup in the template with the owner of the files; hostPath volumes ignore fsGroup => get statefulset {set} -n {ns} -o yaml

# States whose cause is not known. They come last, so that an error in the log is preferred.

- codes: [probe-failed]
  engines: *postgres
  texts: [patroni reports state stopped, patroni reports state start failed, patroni reports state crashed]
  cause: has a PostgreSQL server that is not running
  options:
    - find in the log of Patroni why it does not start it => logs {pod} -c {logs} -n {ns} --tail 50
- texts: &starting [the database system is starting up, the database system is in recovery mode, not yet accepting connections, loading the dataset in memory, patroni reports state starting]
  codes: [pod-not-ready, probe-failed]
  unless: [overdue, only-logged]
  cause: is still starting or recovering
  why: this has lasted {waited}
  options:
    - "wait, and do not restart it: it would start again. Stop waiting after {patience} without progress in its log => logs {pod} -c {logs} -n {ns} --tail 20"
- texts: *starting
  codes: [pod-not-ready, probe-failed]
  when: [overdue]
  cause: does not finish starting
  why: it has had up to {waited}; a replica never does if it needs changes that its primary has removed
  options:
    - wait only if its log shows progress => logs {pod} -c {logs} -n {ns} --tail 20
    - otherwise re-clone {replica} from the primary => REBUILD
- codes: [pod-not-ready]
  texts: [readiness probe, startup probe]
  when: [serves]
  unless: [just-started]
  cause: fails {its} readiness probe although the server works
  why: the probe asks for more than that, or is wrong; no Service sends clients to the pod meanwhile
  options:
    - compare the command, the port and the timeout of the probe with the state of the database => describe pod {pod} -n {ns}
- codes: [pod-restarting]
  variant: killed-by-probe
  cause: is restarted by {its} own probe
  options:
    - if its log shows a start in progress, allow it more time, then run `status` again => LONGER_START; change the manifest, too
    - if the server works or is still starting, give the probe more time, or add a startup probe; otherwise mend what it reports => logs {pod} -c {logs} -n {ns} --previous
- codes: [pod-restarting]
  engines: *postgres
  texts: [future log output will appear]
  why: its error is in a log file on its volume, which cannot be read while the container is down
  options:
    - read the end of that file => DEBUG postgres-log
    - or start it with `-c logging_collector=off`
- codes: [pod-restarting]
  when: [sidecar]
  cause: has a sidecar that keeps failing
  why: the server itself works, so its data needs no repair
