package console

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/web"
)

const (
	// ofRegistry is the choice with which a subject has no level or policy of its own.
	ofRegistry = "default"
	// configRequestTime bounds each request of a change, which goes on if the browser leaves.
	configRequestTime = 10 * time.Second
)

func setCompatibility(p *page) (*change, error) {
	p.Title = "Set compatibility"
	subject, err := p.openSubject(acl.AlterConfigs)
	if err != nil || subject == "" {
		return nil, cmp.Or[error](err, errNoSubject)
	}

	_, own, err := p.registry().ReadConfig(p.ctx, subject)
	if err != nil {
		return nil, err
	}

	choice := func(name, label, key, help string) field {
		f := field{Name: name, Label: label, Help: help, Value: cmp.Or(own[key], ofRegistry), Options: options(ofRegistry, "That of the registry")}
		for _, value := range schemas.Choices[key] {
			f.Options = append(f.Options, option{value, value})
		}
		return f
	}
	fields := []field{
		choice("level", "Level", schemas.Compatibility,
			"BACKWARD: a new version reads the records of the last. FORWARD: the last reads those of the new. FULL is both, and TRANSITIVE covers all versions."),
		choice("policy", "Policy", schemas.Policy, "LENIENT lets a JSON Schema add and drop optional properties, and close an object."),
	}

	planChoice := func() (*plan, error) { return p.planCompatibility(subject, own) }
	return &change{verb: "Set", back: to("schema", "subject", subject), fields: fields, plan: planChoice}, nil
}

// postedChoice returns the value of a setting in a field, or "" for that of the registry.
func (p *page) postedChoice(name, key string) (string, error) {
	value := p.word(name)
	switch {
	case value == ofRegistry:
		return "", nil
	case !slices.Contains(schemas.Choices[key], value):
		return "", web.Invalid("%.40q is no %s", value, name)
	}
	return value, nil
}

// planCompatibility reads the form. own is what is set on the subject itself.
func (p *page) planCompatibility(subject string, own schemas.Settings) (*plan, error) {
	if !p.posted.Has("policy") {
		p.posted.Set("policy", cmp.Or(own[schemas.Policy], ofRegistry))
	}

	level, badLevel := p.postedChoice("level", schemas.Compatibility)
	policy, badPolicy := p.postedChoice("policy", schemas.Policy)
	if err := cmp.Or(badLevel, badPolicy); err != nil {
		return nil, err
	}

	const inherited = "that of the registry"
	planned := &plan{
		command: commandOn("schema config", subject, "--compatibility", cmp.Or(level, ofRegistry), "--policy", cmp.Or(policy, ofRegistry)),
		done:    "The level is now " + cmp.Or(level, inherited) + ", and the policy " + cmp.Or(policy, inherited),
	}
	planned.apply = func() error {
		changes := schemas.Settings{schemas.Compatibility: level, schemas.Policy: policy}
		return p.registry().Within(configRequestTime).ChangeConfig(p.ctx, subject, changes)
	}
	return planned, nil
}

// offerCompatibility adds the way to the level and the policy that have refused a new version. It opens
// another tab, so that the schema stays in its form.
func (p *page) offerCompatibility(subject string) {
	button := p.button("Change level or policy", to("set-compatibility", "subject", subject), "", onSubject(acl.AlterConfigs, subject))
	button.NewTab = true
	p.Buttons = append(p.Buttons, button)
}
