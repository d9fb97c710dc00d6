package rdb

// The versions of the encoding. Redis and Valkey share them up to 11.
const (
	// Version is the version that we write unless a Target says otherwise: Redis 7.0's.
	Version = 10

	versionSummed   = 5 // the first whose files have a checksum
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

// isKnown reports whether RESTORE takes a version.
func isKnown(version int) bool { return version <= versionRedis88 || version == versionValkey9 }

// The numbers of the forms of values. Source: redis/src/rdb.h.
const (
	formString           = 0
	formList             = 1
	formSet              = 2
	formZSet             = 3
	formHash             = 4
	formZSet2            = 5
	formModuleOld        = 6 // of the candidates for Redis 4.0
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
	formHashMetadataOld  = 22 // of the candidates for Redis 7.4
	formHashListpackXOld = 23 // too
	formHashMetadata     = 24
	formHashListpackX    = 25
	formStream4          = 26
	formStream5          = 27
	formArray            = 28

	// RESTORE takes none of these: see newer.go.
	formTemplateListpack    = 29
	formTemplateListpackRef = 30 // only in files
	formTemplateArray       = 31
	formTemplateArrayRef    = 32 // only in files
	formBitmap              = 33
	formSetListpackX        = 34
	formSetMetadata         = 35
	formRateLimiter         = 36

	// formHashValkey is written as 22, which means something else in Redis. Here it has a
	// number that neither uses. Source: valkey/src/rdb.h.
	formHashValkey = 128 + 22
	formPathHash   = 128 + 23 // of Valkey 9.2
	formUnknown    = 128
)

// formIn returns the form that a byte stands for in a version.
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

// kindOf returns the type of the values in a form, if we have that type.
func kindOf(form byte) (k Kind, ours bool) {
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

// isForeign reports whether a form is of a type that we do not have, but can step over.
func isForeign(form byte) bool {
	switch form {
	case formModule, formArray, formBitmap, formRateLimiter, formPathHash:
		return true
	}
	return false
}

// isTimed says whether a form is one of a hash with fields that expire.
func isTimed(form byte) bool {
	return formHashMetadataOld <= form && form <= formHashListpackX || form == formHashValkey
}

// isPacked says whether a form is a small one that Redis keeps on RESTORE. Redis then
// checks only the configured number of items, not their lengths.
func isPacked(form byte) bool {
	switch form {
	case formZSetZiplist, formHashZiplist, formHashListpack, formZSetListpack, formSetListpack, formHashListpackX, formHashListpackXOld:
		return true
	}
	return false
}

// What may stand in a file in place of a value's form.
const (
	codeNoEvict     = 241 // in Redis, also in a payload
	codeTemplate    = 242 // in Redis
	codeKeyMeta     = 243 // in Redis, also in a payload
	codeSlotImport  = 243 // in Valkey
	codeSlotInfo    = 244
	codeFunction    = 245
	codeOldFunction = 246 // of a candidate for Redis 7.0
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

// hasKeyMeta says whether modules can attach data to keys in a version.
func hasKeyMeta(version int) bool { return version >= versionRedis86 && !isValkey(version) }

// isAfter88 reports whether a version is that of a Redis after 8.8.
func isAfter88(version int) bool { return version > versionRedis88 && !isValkey(version) }
