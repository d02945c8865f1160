package stage

import "github.com/millrace/millrace/internal/archive/store"

// Archives is a [Stage] that has a store which all its machines reach.
type Archives interface {
	// Archive returns that store, and the location by which [Broker.Archive] names it.
	Archive() (_ store.Store, location string, _ error)
}
