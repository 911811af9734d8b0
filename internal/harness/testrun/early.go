package main

import (
	"go/ast"
	"go/token"
	"strconv"
)

// earlyInputs returns the inputs that a test file may use before the first test begins. The test program logs its
// inputs only from then on, so these come from the source of TestMain, init and the initializers of variables.
func earlyInputs(file *ast.File) []input {
	var inputs []input
	for _, declaration := range file.Decls {
		f, isFunction := declaration.(*ast.FuncDecl)
		if isFunction && f.Name.Name != "TestMain" && f.Name.Name != "init" {
			continue
		}
		ast.Inspect(declaration, func(node ast.Node) bool {
			if call, ok := node.(*ast.CallExpr); ok {
				inputs = append(inputs, callInputs(call)...)
			}
			_, isLiteral := node.(*ast.FuncLit)
			return isFunction || !isLiteral // a function in a variable runs later
		})
		if isFunction && f.Name.Name == "TestMain" && imports(file, "os/exec") {
			inputs = append(inputs, input{inputSource, "."}) // it can build a program
		}
	}
	return inputs
}

func callInputs(call *ast.CallExpr) []input {
	function, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || len(call.Args) == 0 {
		return nil
	}
	switch function.Sel.Name {
	case "Open", "ReadFile", "ReadDir", "Stat", "Glob", "WalkDir":
		return []input{{inputTree, "."}}
	case "Getenv", "LookupEnv":
		if literal, ok := call.Args[0].(*ast.BasicLit); ok && literal.Kind == token.STRING {
			name, _ := strconv.Unquote(literal.Value) // the parser has checked it
			return variableInputs(name)
		}
	}
	return nil
}

func imports(file *ast.File, path string) bool {
	for _, spec := range file.Imports {
		if spec.Path.Value == strconv.Quote(path) {
			return true
		}
	}
	return false
}
