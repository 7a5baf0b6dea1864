package backup

// StoreAnywhere is [storeSafetyCopy] without its need for other backups.
var StoreAnywhere = storeAnywhere
