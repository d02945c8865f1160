package stage

// PasswordFile has the password of every user but the superuser. Commands find it under this name.
const PasswordFile = "password"

// Logins is a [Stage] whose brokers can require TLS and a login. A user must exist before it logs in.
type Logins interface {
	// LogInClients has the clients that start from now on log in as a user.
	LogInClients(user string) error
	// LogInDials has Dial log in as a user. It closes the connections that Dial has made without a
	// login, so their owners move to the listener that has one.
	LogInDials(user string) error
}
