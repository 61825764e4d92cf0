# Returns the options of the local server that a data directory keeps for ever. The owner of its files comes first, and its path last.
attempt evaluate '
var options = run(logIn(), {getCmdLineOpts: 1}).parsed, storage = options.storage || {};
if ((options.security || {}).enableEncryption) throw new Error("Permission denied: the data is encrypted with a key that a helper pod lacks");
var hasIndexDirectory = ((storage.wiredTiger || {}).engineConfig || {}).directoryForIndexes;
print("storage " + Boolean(storage.directoryPerDB) + " " + Boolean(hasIndexDirectory) + " " + (storage.dbPath || "/data/db"));'
storage=${output##*storage }
owner=$(stat -c %u:%g "${storage#* * }/WiredTiger") || owner=unknown
ok "$owner $storage"
