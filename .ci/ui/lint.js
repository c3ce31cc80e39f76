// Type-checks and lints the web UI against the OpenAPI document on standard input.
// The lint rules use TypeScript's parser, because Debian's ESLint cannot parse "?." or "??".
"use strict";
const fs = require("fs");
const path = require("path");
// Only Debian's own build of Node.js searches the directory of Debian's modules.
const ts = require(process.env.TYPESCRIPT || "/usr/share/nodejs/typescript");
const { declarations } = require("./types.js");

const files = path.join(__dirname, "../../internal/server/ui/files");
const openAPI = JSON.parse(fs.readFileSync(0, "utf8"));
fs.writeFileSync(path.join(__dirname, "api.d.ts"), declarations(openAPI));

const options = {
  allowJs: true,
  checkJs: true,
  noEmit: true,
  target: ts.ScriptTarget.ES2022,
  module: ts.ModuleKind.ES2022,
  types: [],
  allowUnreachableCode: false,
  noFallthroughCasesInSwitch: true,
  // Without this option, an object literal in JavaScript has every field.
  noImplicitAny: true,
  noUnusedLocals: true,
};
// These diagnostics demand a type for every parameter, variable and index.
// readsUntypedField demands types only for the API's objects.
const missingAnnotation = new Set([7005, 7006, 7011, 7018, 7019, 7031, 7034, 7053]);

// The minified libraries are replaced with their declarations in this directory.
const host = ts.createCompilerHost(options);
host.resolveModuleNames = (names, importer) => names.map((name) => {
  const file = name.includes("/lib/")
    ? path.join(__dirname, path.basename(name, ".js") + ".d.ts")
    : path.resolve(path.dirname(importer), name);
  return fs.existsSync(file) ? { resolvedFileName: file } : undefined;
});
const roots = [...ts.sys.readDirectory(files, [".js"], ["lib"]), ...ts.sys.readDirectory(__dirname, [".d.ts"])];
const program = ts.createProgram(roots, options, host);
const checker = program.getTypeChecker();

const apiFields = new Set(Object.values(openAPI.components.schemas).flatMap((s) => Object.keys(s.properties ?? {})));
const isUntyped = (node) => checker.getTypeAtLocation(node).flags & ts.TypeFlags.Any;
const isCalled = (node) => ts.isCallExpression(node.parent) && node.parent.expression === node;

// readsUntypedField reports whether a node seems to read an API field from an untyped value.
// Outside the views and actions, short names such as "left" mostly belong to other objects.
function readsUntypedField(node) {
  if (!ts.isPropertyAccessExpression(node) || isCalled(node) || !isUntyped(node.expression)) return false;
  if (["err", "event"].includes(node.expression.getText())) return false;
  const usesAPI = /\/(views|actions)\/[^/]+$/.test(node.getSourceFile().fileName);
  return node.name.text.includes("_") || (usesAPI && apiFields.has(node.name.text));
}

// complaint returns the rule that a node violates, if any.
function complaint(node) {
  if (readsUntypedField(node)) return `${node.getText()} is unchecked: add a JSDoc type`;
  if (ts.isVariableDeclarationList(node) && !(node.flags & ts.NodeFlags.BlockScoped)) return "use const or let";
  if (ts.isDebuggerStatement(node)) return "remove the debugger statement";
  if (ts.isCallExpression(node) && node.expression.getText() === "console.log") return "remove console.log";
  if (ts.isBinaryExpression(node) && ["==", "!="].includes(node.operatorToken.getText())) return "use === or !==";
  return undefined;
}

function report(file, position, message) {
  const place = file ? `${path.relative(".", file.fileName)}:${file.getLineAndCharacterOfPosition(position).line + 1}: ` : "";
  console.error(place + ts.flattenDiagnosticMessageText(message, "\n"));
  process.exitCode = 1;
}

function lint(node) {
  const message = complaint(node);
  if (message) report(node.getSourceFile(), node.getStart(), message);
  ts.forEachChild(node, lint);
}

for (const file of roots.map((name) => program.getSourceFile(name))) {
  for (const d of ts.getPreEmitDiagnostics(program, file)) {
    if (!missingAnnotation.has(d.code)) report(d.file, d.start, d.messageText);
  }
  lint(file);
}
