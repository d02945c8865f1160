package testbinary

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// HideProfiles changes the environment of this process so that no millrace that it starts finds
// the profiles of the developer, which may name a real cluster. Build calls it.
var HideProfiles = sync.OnceFunc(func() {
	variables := []string{"MILLRACE_PROFILE=", "XDG_CONFIG_HOME=" + filepath.Join(os.DevNull, "none")}
	if dir, err := os.UserConfigDir(); err == nil { // the go command has its settings there too
		variables = append(variables, "GOENV="+cmp.Or(os.Getenv("GOENV"), filepath.Join(dir, "go", "env")))
	}
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		os.Setenv(name, value)
	}
})
