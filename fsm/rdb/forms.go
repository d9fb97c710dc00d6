package rdb

// RDB versions. Redis and Valkey share the numbers up to 11.
const (
	// Version is the default output version, that of Redis 7.0.
	Version = 10

	versionChecksum = 5 // first version with a file checksum
	versionRedis50  = 9
	versionRedis72  = 11
	versionRedis74  = 12
	versionRedis86  = 13
	versionRedis88  = 14
	versionRedis810 = 15
	versionRedis812 = 17
	versionValkey9  = 80
	versionValkey92 = 81
)

func isValkey(version int) bool { return version >= versionValkey9 }

// isRestorableVersion reports whether RESTORE accepts version.
func isRestorableVersion(version int) bool {
	return version <= versionRedis88 || version == versionValkey9
}

// Value encodings, called forms here and RDB_TYPE_* in redis/src/rdb.h.
const (
	formString           = 0
	formList             = 1
	formSet              = 2
	formZSet             = 3
	formHash             = 4
	formZSet2            = 5
	formModuleOld        = 6 // Redis 4.0 release candidates
	formModule           = 7
	formZipmap           = 9
	formListZiplist      = 10
	formIntset           = 11
	formZSetZiplist      = 12
	formHashZiplist      = 13
	formQuicklist        = 14
	formStream           = 15
	formHashListpack     = 16
	formZSetListpack     = 17
	formQuicklist2       = 18
	formStream2          = 19
	formSetListpack      = 20
	formStream3          = 21
	formHashMetadataOld  = 22 // Redis 7.4 release candidates
	formHashListpackXOld = 23 // Redis 7.4 release candidates
	formHashMetadata     = 24
	formHashListpackX    = 25
	formStream4          = 26
	formStream5          = 27
	formArray            = 28

	// RESTORE rejects the following forms; see newer.go.
	formTemplateListpack    = 29
	formTemplateListpackRef = 30 // only in files
	formTemplateArray       = 31
	formTemplateArrayRef    = 32 // only in files
	formBitmap              = 33
	formSetListpackX        = 34
	formSetMetadata         = 35
	formRateLimiter         = 36

	// formHashValkey is Valkey's hash with field expiry. Its type byte, 22, has another meaning in
	// Redis, so it is mapped to an unused number. Source: valkey/src/rdb.h.
	formHashValkey = 128 + 22
	formPathHash   = 128 + 23 // Valkey 9.2
	formUnknown    = 128
)

// formIn translates an RDB type byte, whose meaning depends on the file version, to one of the
// form constants.
func formIn(b byte, version int) byte {
	switch {
	case isValkey(version) && b == formHashValkey-formUnknown:
		return formHashValkey
	case version >= versionValkey92 && b == formPathHash-formUnknown:
		return formPathHash
	case isValkey(version) && b > formStream3, b > formRateLimiter,
		version < versionRedis810 && b > formArray, version < versionRedis812 && b > formTemplateArrayRef:
		return formUnknown
	}
	return b
}

// kindOf returns the type of a form. supported is false for a module value, and if RaftKV lacks the type.
func kindOf(form byte) (k Kind, supported bool) {
	switch form {
	case formString:
		return String, true
	case formList, formListZiplist, formQuicklist, formQuicklist2:
		return List, true
	case formSet, formIntset, formSetListpack:
		return Set, true
	case formZSet, formZSet2, formZSetZiplist, formZSetListpack:
		return ZSet, true
	case formHash, formZipmap, formHashZiplist, formHashListpack:
		return Hash, true
	case formStream, formStream2, formStream3, formStream4, formStream5:
		return Stream, true
	}
	return Hash, isTimed(form)
}

// isForeign reports whether form is an unsupported type that can be skipped.
func isForeign(form byte) bool {
	switch form {
	case formModule, formArray, formBitmap, formRateLimiter, formPathHash:
		return true
	}
	return false
}

// isTimed reports whether form is a hash with field expiry.
func isTimed(form byte) bool {
	return formHashMetadataOld <= form && form <= formHashListpackX || form == formHashValkey
}

// isPacked reports whether form is a compact encoding that Redis keeps on RESTORE. Redis then
// checks only the configured item count, not item lengths.
func isPacked(form byte) bool {
	switch form {
	case formZSetZiplist, formHashZiplist, formHashListpack, formZSetListpack, formSetListpack, formHashListpackX, formHashListpackXOld:
		return true
	}
	return false
}

// Opcodes that can appear in a file in place of a form.
const (
	codeNoEvict     = 241 // Redis only; also appears in DUMP payloads
	codeTemplate    = 242 // Redis only
	codeKeyMeta     = 243 // Redis only; also appears in DUMP payloads
	codeSlotImport  = 243 // Valkey only
	codeSlotInfo    = 244
	codeFunction    = 245
	codeOldFunction = 246 // Redis 7.0 release candidates
	codeModuleAux   = 247
	codeIdle        = 248
	codeFrequency   = 249
	codeAux         = 250
	codeSizes       = 251
	codeExpires     = 252
	codeExpiresOld  = 253 // in seconds
	codeDatabase    = 254
	codeEnd         = 255
)

// hasKeyMeta reports whether version lets modules attach metadata to keys.
func hasKeyMeta(version int) bool { return version >= versionRedis86 && !isValkey(version) }

// isAfterRedis88 reports whether version is from a Redis release after 8.8.
func isAfterRedis88(version int) bool { return version > versionRedis88 && !isValkey(version) }
