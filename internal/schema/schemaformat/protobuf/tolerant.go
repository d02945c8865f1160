package protobuf

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
	"github.com/millrace/millrace/internal/schema/schemaformat/frame"
)

// Confluent's registry does not interpret most options, and skips an import that it lacks. To take the
// same schemas, we compile again without the options that the compiler rejects, and without those
// imports. The text keeps them.

// maxAttempts bounds the compilations of one schema. A file needs up to three, after its imports.
const maxAttempts = 16

// essentialOptions change what records mean, or make Java's consumers fail if they are wrong.
var essentialOptions = []string{"features", "json_name", "map_entry", "message_set_wire_format", "packed"}

// omission is an option or an import that a schema's text has and its descriptor lacks.
type omission struct {
	isImport bool
	name     string
	identity string // tells it from all other omissions. Fingerprints depend on it.
}

func (o omission) note() string {
	if o.isImport {
		return fmt.Sprintf("the import %.200q is neither built in nor a reference, so it is ignored", o.name)
	}
	return fmt.Sprintf("the option %.200s is not declared or not valid, so it is ignored", o.name)
}

// withOmissions extends the hash of a descriptor by what that lacks.
func withOmissions(hash [32]byte, omitted []omission) [32]byte {
	if len(omitted) == 0 {
		return hash
	}

	var identities []string
	for _, o := range omitted {
		identities = append(identities, o.identity)
	}
	slices.Sort(identities)
	return sha256.Sum256(append(hash[:], strings.Join(identities, "\n")...))
}

// linkTolerantly compiles a schema that the compiler has rejected with strictErr.
func linkTolerantly(texts map[string]string, lax bool, strictErr error) (linked, error) {
	t := tolerantLinker{texts: texts, files: map[string]*tolerantFile{}}
	for range maxAttempts {
		var faults faultList
		_, err := runCompiler(t.findWithPositions, faults.reporter())
		if err == nil {
			return t.finish(lax, strictErr)
		}

		reported := faults.all()
		if !t.omitOptions(reported) {
			return linked{}, t.failure(reported, strictErr)
		}
	}
	return linked{}, strictErr
}

// faultList collects the compiler's errors.
type faultList struct {
	mu     sync.Mutex
	faults []reporter.ErrorWithPos // guarded by mu
}

func (l *faultList) reporter() reporter.Reporter {
	return reporter.NewReporter(func(err reporter.ErrorWithPos) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.faults = append(l.faults, err)
		return nil
	}, nil)
}

func (l *faultList) all() []reporter.ErrorWithPos {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.faults)
}

// tolerantLinker keeps the files from one attempt to the next. The goroutines of a failed attempt can
// outlive it.
type tolerantLinker struct {
	texts map[string]string

	mu    sync.Mutex
	files map[string]*tolerantFile // guarded by mu
}

type tolerantFile struct {
	parsed  parser.Result
	omitted []omission
}

// findWithPositions is the resolver for the attempts that look for faulty options. The compiler takes
// explicit map entries only in a descriptor, which has no positions, so here they are ordinary messages.
func (t *tolerantLinker) findWithPositions(path string) (protocompile.SearchResult, error) {
	found, err := t.find(path)
	if found.ParseResult != nil {
		file := found.ParseResult.FileDescriptorProto().ProtoReflect()
		deleteOptions(file, "", func(_ string, o *descriptorpb.UninterpretedOption) bool { return isMapEntryOption(o) })
	}
	return found, err
}

// findWithEntries is the resolver for the last compilation.
func (t *tolerantLinker) findWithEntries(path string) (protocompile.SearchResult, error) {
	found, err := t.find(path)
	if found.ParseResult == nil {
		return found, err
	}

	file := found.ParseResult.FileDescriptorProto()
	if markMapEntries(file.MessageType) {
		return protocompile.SearchResult{Proto: file}, nil
	}
	return found, nil
}

// find returns a copy of a file, without what has been omitted so far.
func (t *tolerantLinker) find(path string) (protocompile.SearchResult, error) {
	text, ok := t.texts[path]
	if !ok {
		return builtin(path)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if t.files[path] == nil {
		file, err := loadTolerantly(path, text)
		if err != nil {
			return protocompile.SearchResult{}, err
		}
		file.omitImports(t.texts)
		t.files[path] = file
	}

	parsed := t.files[path].parsed
	if parsed.AST() == nil {
		return protocompile.SearchResult{Proto: proto.CloneOf(parsed.FileDescriptorProto())}, nil
	}
	return protocompile.SearchResult{ParseResult: parser.Clone(parsed)}, nil
}

// omitOptions omits the options in which faults lie, and reports whether there were any.
func (t *tolerantLinker) omitOptions(faults []reporter.ErrorWithPos) (found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, file := range t.files {
		before := len(file.omitted)
		file.omitOptions(faults)
		found = found || len(file.omitted) > before
	}
	return found
}

// finish compiles the files of a successful attempt, unless the schema should name a reference.
func (t *tolerantLinker) finish(lax bool, strictErr error) (linked, error) {
	result, err := runCompiler(t.findWithEntries, nil)
	if err != nil {
		return linked{}, err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	result.omitted = t.files[rootPath].omitted

	hasOptions := slices.ContainsFunc(result.omitted, func(o omission) bool { return !o.isImport })
	if len(result.omitted) > 0 && !hasOptions && !lax {
		// No option explains the missing import, and most consumers fail on one.
		return linked{}, strictErr
	}
	return result, nil
}

// failure returns the error to show for an attempt whose faults lie outside the options.
func (t *tolerantLinker) failure(faults []reporter.ErrorWithPos, strictErr error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, file := range t.files {
		if slices.ContainsFunc(file.omitted, func(o omission) bool { return o.isImport }) {
			// The faults are probably the types of that import, and strictErr names it.
			return strictErr
		}
	}
	if len(faults) == 0 {
		return strictErr
	}
	return faults[0]
}

// loadTolerantly is load, but keeps the positions of options, and omits those that the parser rejects.
func loadTolerantly(path, text string) (*tolerantFile, error) {
	if isDescriptor(text) {
		loaded, err := load(path, text)
		if err != nil {
			return nil, err
		}
		return &tolerantFile{parsed: parser.ResultWithoutAST(loaded.Proto)}, nil
	}

	if err := checkSource([]byte(text)); err != nil {
		return nil, err
	}
	tree, err := parseSource(path, maskOptionValues(text))
	if err != nil {
		return nil, err
	}
	if _, err := parser.ResultFromAST(tree, false, reporter.NewHandler(nil)); err != nil {
		return nil, err
	}

	var faults faultList
	parsed, _ := parser.ResultFromAST(tree, true, reporter.NewHandler(faults.reporter())) // faults has the errors.
	if err := checkDescriptor(parsed.FileDescriptorProto()); err != nil {
		return nil, err
	}

	file := &tolerantFile{parsed: parsed}
	remaining := file.omitOptions(faults.all())
	hasEntries := markMapEntries(proto.CloneOf(parsed.FileDescriptorProto()).MessageType)
	if len(remaining) > 0 && !hasEntries {
		// As in load, a file with explicit entries is validated only as a descriptor.
		return nil, remaining[0]
	}
	return file, nil
}

// omitImports omits the imports that are neither built in nor among texts.
func (f *tolerantFile) omitImports(texts map[string]string) {
	file := f.parsed.FileDescriptorProto()
	isPublic := map[int]bool{}
	for _, i := range file.PublicDependency {
		isPublic[int(i)] = true
	}

	paths := file.Dependency
	file.Dependency = nil
	file.PublicDependency = nil
	file.WeakDependency = nil
	for i, path := range paths {
		if _, ok := texts[path]; !ok && !frame.IsBuiltinProto(path) {
			f.omitted = append(f.omitted, omission{isImport: true, name: path, identity: "import " + path})
			continue
		}
		if isPublic[i] {
			file.PublicDependency = append(file.PublicDependency, int32(len(file.Dependency)))
		}
		file.Dependency = append(file.Dependency, path)
	}
}

// omitOptions omits the options of this file in which faults lie, and returns its other faults.
func (f *tolerantFile) omitOptions(faults []reporter.ErrorWithPos) []reporter.ErrorWithPos {
	tree := f.parsed.AST()
	if tree == nil {
		return faults
	}

	faults = slices.DeleteFunc(slices.Clone(faults), func(e reporter.ErrorWithPos) bool {
		return e.GetPosition().Filename != tree.Name()
	})
	var offsets []int
	for _, fault := range faults {
		offsets = append(offsets, fault.GetPosition().Offset)
	}
	slices.Sort(offsets)

	explained := map[int]bool{}
	file := f.parsed.FileDescriptorProto()
	deleteOptions(file.ProtoReflect(), "", func(scope string, option *descriptorpb.UninterpretedOption) bool {
		span := tree.NodeInfo(f.parsed.OptionNode(option))
		first, _ := slices.BinarySearch(offsets, span.Start().Offset)
		end, _ := slices.BinarySearch(offsets, span.End().Offset+1)
		if first == end || isEssential(option, file.GetSyntax()) {
			return false
		}

		for _, offset := range offsets[first:end] {
			explained[offset] = true
		}
		identity := core.AppendJSON([]byte("option "+scope), normalMessage(option.ProtoReflect()))
		f.omitted = append(f.omitted, omission{name: optionName(option), identity: string(identity)})
		return true
	})
	return slices.DeleteFunc(faults, func(e reporter.ErrorWithPos) bool { return explained[e.GetPosition().Offset] })
}

func isEssential(option *descriptorpb.UninterpretedOption, syntax string) bool {
	name := option.Name[0]
	if name.GetIsExtension() {
		return false
	}
	if name.GetNamePart() == "default" {
		// In proto3 a default has no effect on records.
		return syntax != "proto3"
	}
	return slices.Contains(essentialOptions, name.GetNamePart())
}

// optionName returns the first part of an option's name, as the source has it.
func optionName(option *descriptorpb.UninterpretedOption) string {
	name := option.Name[0]
	if name.GetIsExtension() {
		return "(" + name.GetNamePart() + ")"
	}
	return name.GetNamePart()
}

// deleteOptions deletes the options for which del returns true, from a part of a descriptor and from
// all parts within it. del also gets the names that lead to the option.
func deleteOptions(part protoreflect.Message, scope string, del func(string, *descriptorpb.UninterpretedOption) bool) {
	for f, value := range part.Range {
		switch {
		case f.Message() == nil:
		case !f.IsList():
			deleteOptions(value.Message(), scope, del)
		case f.Name() == "uninterpreted_option":
			deleteFromList(value.List(), scope, del)
		default:
			for item := range each(value.List()) {
				deleteOptions(item.Message(), scope+"."+nameOf(item.Message()), del)
			}
		}
	}
}

func deleteFromList(options protoreflect.List, scope string, del func(string, *descriptorpb.UninterpretedOption) bool) {
	kept := 0
	for option := range each(options) {
		if !del(scope, option.Message().Interface().(*descriptorpb.UninterpretedOption)) {
			options.Set(kept, option)
			kept++
		}
	}
	options.Truncate(kept)
}

func nameOf(part protoreflect.Message) string {
	if named, ok := part.Interface().(interface{ GetName() string }); ok {
		return named.GetName()
	}
	return ""
}
