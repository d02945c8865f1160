package metadata

const (
	// MaxListeners is the most listeners of one broker.
	MaxListeners = 64
	// maxListenerText is the longest name, protocol or address of a listener in bytes.
	maxListenerText = 1024
)

// Listener is one of the addresses at which a broker serves clients.
type Listener struct {
	// Name is the same on all brokers for listeners that serve the same clients. Protocol is one of
	// Kafka's security protocols, such as SASL_SSL. Address is the advertised host:port.
	Name, Protocol, Address string
}

// codeListeners codes the listeners of a broker:
//
//	u32 n, n x 3 x (u32 length, text): name, protocol, address
func codeListeners(c *coder, listeners *[]Listener) {
	list(c, listeners, 3*4, func(c *coder, l *Listener) {
		c.text(&l.Name)
		c.text(&l.Protocol)
		c.text(&l.Address)
	})
}

// SetListeners replaces the listeners of a broker. They are removed when it is unregistered.
//
//	i32 node | listeners
type SetListeners struct {
	// Node is a registered broker.
	Node NodeID
	// Listeners may be empty: then the broker has only its KafkaAddress.
	Listeners []Listener
}

func (*SetListeners) number() number { return numberSetListeners }

func (l *SetListeners) fields(c *coder) {
	code32(c, &l.Node)
	codeListeners(c, &l.Listeners)
}

func (l *SetListeners) apply(d *draft) Result {
	if r := d.needSecurity("a named listener"); r.Code != OK {
		return r
	}
	if _, ok := d.Broker(l.Node); !ok {
		return reject(UnknownBroker, "no broker %d is registered", l.Node)
	}
	if len(l.Listeners) > MaxListeners {
		return reject(Malformed, "%d listeners, at most %d", len(l.Listeners), MaxListeners)
	}
	for _, one := range l.Listeners {
		if n := max(len(one.Name), len(one.Protocol), len(one.Address)); n > maxListenerText {
			return reject(Malformed, "a listener with a name or address of %d bytes, at most %d", n, maxListenerText)
		}
	}
	d.setListeners(l.Node, l.Listeners)
	return Result{}
}

// setListeners replaces the listeners of a broker. Without any it has no entry, so that equal
// states have equal bytes.
func (d *draft) setListeners(node NodeID, listeners []Listener) {
	if len(listeners) == 0 {
		d.security.listeners = tableRemove(d.security.listeners, nodeKey(node))
		return
	}
	d.security.listeners = tablePut(d.security.listeners, nodeKey(node), listeners)
}

// Listeners returns the listeners that a broker has published, or nil.
func (v *View) Listeners(node NodeID) []Listener {
	listeners, _ := tableGet(v.security.listeners, nodeKey(node))
	return listeners
}
