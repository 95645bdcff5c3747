import { resolveImport } from './imports.ts'
import { EDGES, isTest, matches, PORTS, PURE, PURE_EXCEPTIONS, SERVICE_LIST } from './layering-config.ts'
import { type Finding, lineOf, type SourceFile } from './source-file.ts'

/** Matches a class that implements a state machine interface, or a function that returns one. */
const MACHINE = /(?:\bimplements\s[^{]*|\)\s*:\s*)\b\w*Machine\s*</

/**
 * Checks that pure code is synchronous and does no I/O. Covers `PURE`, all state machines and their
 * transitive runtime imports.
 */
export function checkPurity(files: readonly SourceFile[]): Finding[] {
  const byPath = new Map(files.map((file) => [file.path, file]))
  const shipped = files.filter(({ path }) => path.startsWith('src/') && !isTest(path))
  const findings: Finding[] = []
  const machineFiles = new Set(shipped.filter((file) => MACHINE.test(file.code)))
  for (const file of machineFiles) {
    for (const { specifier, line, isTypeOnly } of file.imports) {
      if (!specifier.startsWith('.')) continue
      const path = resolveImport(file.path, specifier)
      // State machines read the manifests in the list of services, but never call its loaders.
      if (file.path === SERVICE_LIST && !path.endsWith('/manifest.ts')) continue
      const isEdge = EDGES.some((edge) => !edge.isPure && matches(path, edge.files))
      if (matches(path, PORTS) || (isEdge && !isTypeOnly)) {
        findings.push({
          path: file.path,
          line,
          rule: 'pure',
          message: `state machine code must not import ${path}`,
        })
      } else if (!isTypeOnly && byPath.has(path)) machineFiles.add(byPath.get(path)!)
    }
  }
  const listed = shipped.filter(({ path }) => matches(path, PURE) && !matches(path, PURE_EXCEPTIONS))
  for (const { path, code, lineStarts } of new Set([...listed, ...machineFiles])) {
    if (path === SERVICE_LIST) continue
    for (const match of code.matchAll(/\b(?:await|async)\b/g)) {
      const message = `${match[0]} is not allowed in pure code`
      findings.push({ path, line: lineOf(lineStarts, match.index), rule: 'pure', message })
    }
  }
  return findings
}
