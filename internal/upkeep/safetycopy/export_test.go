package safetycopy

// StoreAnywhere is [Store] without its need for other backups.
var StoreAnywhere = store
