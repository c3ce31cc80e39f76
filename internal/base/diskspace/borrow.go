package diskspace

// keptDivisor sets the fraction of the reserve that is never lent, so that repeated writes cannot fill a disk.
const keptDivisor = 8

// Borrowing returns disks on which a write may use half of the space that is free now, even if that is part of
// the reserve. It is for images, because a deploy may be the only way to stop a service from filling the disk.
func Borrowing(disks []Disk) (all []Disk) {
	for _, measure := range disks {
		start, err := measure()
		if err != nil {
			// The check before the write reports the error.
			all = append(all, measure)
			continue
		}
		all = append(all, func() (Usage, error) {
			u, err := measure()
			u.lent = loan(u.reserve(), start.Free)
			u.lentInodes = loan(u.reservedInodes(), start.FreeInodes)
			return u, err
		})
	}
	return all
}

func loan(reserve, free int64) int64 {
	kept := max(free/2, reserve/keptDivisor)
	return max(0, reserve-kept)
}
