package rest

import (
	_ "embed"
	"encoding/json"
	"net/http"
	"strings"
)

// schemas describes the bodies that the table of routes names.
//
//go:embed schemas.json
var schemas json.RawMessage

type object = map[string]any

func getOpenAPI(c *call) error {
	document := openAPI()
	if c.R.Header.Get("X-Forwarded-Prefix") != "" { // by default the paths begin at the host's root
		document["servers"] = []object{{"url": c.Origin()}}
	}
	c.Respond(http.StatusOK, document)
	return nil
}

func openAPI() object {
	paths := map[string]object{}
	for _, row := range routes() {
		if paths[Prefix+row.path] == nil {
			paths[Prefix+row.path] = object{}
		}
		paths[Prefix+row.path][strings.ToLower(row.method)] = row.operation()
	}
	return object{
		"openapi": "3.1.0", "info": object{"title": "Millrace HTTP API", "version": "1"}, "paths": paths,
		"security": []object{{}, {"basic": []string{}}, {"bearer": []string{}}},
		"components": object{"schemas": schemas, "securitySchemes": object{
			"basic": object{"type": "http", "scheme": "basic"}, "bearer": object{"type": "http", "scheme": "bearer"}}},
	}
}

func (row route) operation() object {
	text, parameters, headers := object{"type": "string"}, []object{}, object{}
	for _, name := range []string{"topic", "group"} {
		if strings.Contains(row.path, "{"+name+"}") {
			parameters = append(parameters, object{"name": name, "in": "path", "required": true, "schema": text})
		}
	}
	for _, p := range row.parameters {
		schema := object{"type": p.kind}
		if p.kind == "array" {
			schema["items"] = text
		} else if p.kind == "int64" {
			schema["type"], schema["format"] = "integer", p.kind
		} else if p.oneOf != nil {
			schema["enum"] = p.oneOf
		}
		parameters = append(parameters, object{"name": p.name, "in": "query", "description": p.doc, "schema": schema})
		if p.required {
			parameters[len(parameters)-1]["required"] = true
		}
	}
	for name, doc := range row.headers {
		headers[name] = object{"description": doc, "schema": text}
	}
	operation := object{"operationId": row.id, "summary": row.summary, "parameters": parameters, "responses": object{
		"200":     object{"description": "Success.", "headers": headers, "content": content(row.gives)},
		"default": object{"description": "An error.", "content": content(map[string]string{"application/json": "Failure"})},
	}}
	if row.gives["application/json"] == "Written" {
		operation["responses"].(object)["202"] = object{"description": "Success, with response=empty."}
	}
	if row.takes != nil {
		operation["requestBody"] = object{"content": content(row.takes)}
	}
	return operation
}

func content(schemaOf map[string]string) object {
	all := object{}
	for mediaType, name := range schemaOf {
		all[mediaType] = object{"schema": object{"$ref": "#/components/schemas/" + name}}
	}
	return all
}
