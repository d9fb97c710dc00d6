package command

// ColdSteps is the price of reading and decoding a value of the given size that some replica may have on disk.
// Changing it requires a new cluster version.
func ColdSteps(size int) int { return 1000 + size/4 }
