// Package keyring encrypts secret fields of resources before they are proposed, and decrypts them
// when they are used, so that the log, snapshots and backups hold only ciphertext.
//
// Each value is encrypted with a data key, and bound to the cluster, the resource and the field
// that it belongs to. Data keys are stored beside the resources, encrypted with a key-encryption
// key (KEK) that is never stored there: it comes from the configuration, or from a file. When the KEK
// is rotated, [Keyring.Unlock] encrypts the data keys with the new one.
//
// The package does not decide which fields are secret, logs nothing, deletes nothing, and talks
// to no key service. It does not notice when a record is replaced with an older one of the same
// resource, and Go gives it no way to wipe keys from memory.
//
// # Source files
//
//   - keyring.go: encrypting and decrypting values, and creating and re-encrypting data keys
//   - kek.go, source.go: reading the option encryption_key, and generating the key file if it is not set
//   - datakey.go, sealed.go: the stored forms of data keys and of values
//   - derive.go: keys for other purposes, which come from a data key
//   - watch.go: following key changes in the background, and reporting secrets that cannot be read
//   - rewrap_approval.go: postponing a rotation until all nodes have the new key
//   - backup.go: warning of secrets in a backup that this node cannot decrypt
//   - backup_sealer.go: encrypting values for a backup that is about to be restored
//   - drop.go: leaving unreadable secrets out of a backup, when their key is lost
package keyring
