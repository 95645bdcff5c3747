import {
  CONSOLE,
  CONTRACTS,
  DECLARATION_READERS,
  DECLARATIONS,
  EDGES,
  ENTRIES,
  FOLDER_ORDER,
  FOR_SERVICES,
  isTest,
  LAYERS,
  type Layer,
  matches,
  OUTSIDE,
  PRODUCT,
  SERVICE_CALLERS,
  SERVICE_IMPORTERS,
  serviceFolderOf,
  TEST_SUPPORT,
} from './layering-config.ts'
import type { Finding, SourceFile } from './source-file.ts'

/** The dependencies and entry points declared in package.json. */
export interface DeclaredPackages {
  readonly dependencies: ReadonlySet<string>
  readonly devDependencies: ReadonlySet<string>
  /** Source files of the package's `exports`. */
  readonly entries?: readonly string[]
}

/**
 * Lints imports. Reports layering violations, `node:` imports in files without operating system access (see
 * `EDGES`), undeclared packages, cycles and test-only files in src/.
 */
export function checkImports(files: readonly SourceFile[], packages: DeclaredPackages): Finding[] {
  const findings: Finding[] = []
  for (const file of files) {
    const inTest = isTest(file.path)
    for (const { specifier, line, isTypeOnly } of file.imports) {
      const violation = specifier.startsWith('.')
        ? checkProjectImport(file.path, resolveImport(file.path, specifier), inTest)
        : specifier.startsWith('node:')
          ? checkNodeImport(file.path, specifier, inTest)
          : checkPackageImport(file.path, specifier, packages, inTest || isTypeOnly)
      if (violation !== null) findings.push({ path: file.path, line, ...violation })
    }
  }
  return [...findings, ...findTestOnlyFiles(files), ...findCycles(files)]
}

function findTestOnlyFiles(files: readonly SourceFile[]): Finding[] {
  const importers = new Map<string, string[]>()
  for (const { path, imports } of files) {
    for (const { specifier } of imports) {
      if (!specifier.startsWith('.')) continue
      const to = resolveImport(path, specifier)
      importers.set(to, [...(importers.get(to) ?? []), path])
    }
  }
  return files.flatMap(({ path }) => {
    const users = importers.get(path) ?? []
    const isHelper = users.length > 0 && users.every((user) => isTest(user) || user.startsWith('test/'))
    if (!isHelper || !matches(path, PRODUCT) || isTest(path)) return []
    if (matches(path, ENTRIES) || matches(path, FOR_SERVICES)) return []
    return [
      { path, line: 1, rule: 'only-tested', message: `only tests import it: it belongs in ${TEST_SUPPORT}` },
    ]
  })
}

type Violation = { readonly rule: string; readonly message: string } | null

/** Resolves a relative specifier to a path from the package root. */
export function resolveImport(from: string, specifier: string): string {
  const parts = from.split('/').slice(0, -1)
  for (const part of specifier.split('/')) {
    if (part === '..') {
      if (parts.length === 0) parts.push('..')
      else parts.pop()
    } else if (part !== '.') parts.push(part)
  }
  return parts.join('/')
}

function layerOf(path: string): Layer | null {
  let best: Layer | null = null
  for (const layer of LAYERS) {
    if (!matches(path, [layer.folder])) continue
    if (best === null || layer.folder.length > best.folder.length) best = layer
  }
  return best
}

function checkProjectImport(from: string, to: string, inTest: boolean): Violation {
  const layer = layerOf(from)
  if (layer === null) return null
  if (to.startsWith('src/cli/') && !matches(from, OUTSIDE))
    return { rule: 'layering', message: `library code may not import ${to}` }
  if (inTest) {
    const outward = matches(from, PRODUCT) && matches(to, ['bench/', 'bin/', 'scripts/'])
    return outward ? { rule: 'layering', message: `a test of src may not import ${to}` } : null
  }
  const service = serviceFolderOf(to)
  if (
    service !== null &&
    from.startsWith('src/') &&
    !matches(from, [service, SERVICE_CALLERS[service] ?? service, ...SERVICE_IMPORTERS])
  )
    return { rule: 'layering', message: `${to} is private to its service: use the service's manifest` }
  if (matches(to, DECLARATIONS) && matches(from, DECLARATION_READERS) && !matches(from, CONTRACTS))
    return null
  if (matches(from, CONTRACTS) && !matches(to, [...CONTRACTS, 'src/protocol/']))
    return { rule: 'layering', message: `a shared contract may not import ${to}` }
  if (!matches(to, [layer.folder, ...layer.mayImport]) || matches(to, layer.mayNotImport ?? []))
    return { rule: 'layering', message: `${layer.folder} may not import ${to}` }
  return checkFolderOrder(from, to)
}

function checkFolderOrder(from: string, to: string): Violation {
  const [importer, imported] = [from, to].map((path) => /^src\/[^/]+\/?/.exec(path)?.[0])
  if (importer === undefined || imported === undefined || importer === imported) return null
  const rowOf = (folder: string): number => FOLDER_ORDER.findIndex((row) => row.includes(folder))
  if (rowOf(imported) >= 0 && rowOf(imported) < rowOf(importer)) return null
  return { rule: 'layering', message: `${imported} does not come before ${importer} in FOLDER_ORDER` }
}

function checkNodeImport(path: string, module: string, inTest: boolean): Violation {
  if (inTest || matches(path, OUTSIDE)) return null
  const allowed = EDGES.some((edge) => matches(path, edge.files) && edge.modules.includes(module))
  if (allowed) return null
  return {
    rule: 'edge',
    message: `${module} is not permitted in this file: see EDGES in scripts/tidy/layering-config.ts`,
  }
}

function checkPackageImport(
  path: string,
  specifier: string,
  packages: DeclaredPackages,
  isAbsentFromBundle: boolean,
): Violation {
  const name = specifier
    .split('/')
    .slice(0, specifier.startsWith('@') ? 2 : 1)
    .join('/')
  if (packages.dependencies.has(name)) return null
  if (!packages.devDependencies.has(name)) {
    return { rule: 'package', message: `${name} is not declared in package.json` }
  }
  if (isAbsentFromBundle || matches(path, [CONSOLE, 'test/', 'bench/', 'scripts/', 'vitest.config.ts']))
    return null
  return { rule: 'package', message: `${name} is a development dependency, and this file is shipped` }
}

function findCycles(files: readonly SourceFile[]): Finding[] {
  const byPath = new Map(files.map((file) => [file.path, file]))
  const state = new Map<string, 'open' | 'done'>()
  const findings: Finding[] = []
  const stack: string[] = []
  const visit = (file: SourceFile): void => {
    state.set(file.path, 'open')
    stack.push(file.path)
    for (const { specifier, line } of file.imports) {
      if (!specifier.startsWith('.')) continue
      const target = byPath.get(resolveImport(file.path, specifier))
      if (target === undefined) continue
      const seen = state.get(target.path)
      if (seen === 'open') {
        const cycle = [...stack.slice(stack.indexOf(target.path)), target.path]
        findings.push({ path: file.path, line, rule: 'cycle', message: cycle.join(' -> ') })
      } else if (seen === undefined) visit(target)
    }
    stack.pop()
    state.set(file.path, 'done')
  }
  for (const file of files) if (!state.has(file.path)) visit(file)
  return findings
}
