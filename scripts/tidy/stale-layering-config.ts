import {
  DATA_FILES,
  DATA_PLANE,
  EDGES,
  type Edge,
  isTest,
  LAYERS,
  type Layer,
  matches,
  OUTSIDE,
  PORTS,
  PURE,
  PURE_EXCEPTIONS,
} from './layering-config.ts'
import type { TextFile } from './markdown-checks.ts'
import { callPattern } from './restricted-calls.ts'
import type { Finding, SourceFile } from './source-file.ts'

const TABLES = 'scripts/tidy/layering-config.ts'

/** Checks that the tables in layering-config.ts match the repository. */
export function checkTables(files: readonly TextFile[], sources: readonly SourceFile[]): Finding[] {
  const tables = files.find(({ path }) => path === TABLES)
  if (tables === undefined) return []
  const patterns = [OUTSIDE, DATA_PLANE, PURE, PURE_EXCEPTIONS, PORTS, DATA_FILES].flat()
  const layers = LAYERS.flatMap(({ folder, mayImport }) => [folder, ...mayImport])
  const paths = files.map(({ path }) => path)
  const stale = [
    ...staleRows([...patterns, ...layers, ...EDGES.flatMap((edge) => edge.files)], paths),
    ...unusedPermissions(EDGES, sources),
  ]
  return [
    ...stale.map(({ row, message }) => {
      const line = tables.text.slice(0, tables.text.indexOf(`'${row}'`)).split('\n').length
      return { path: TABLES, line, rule: 'stale-row', message: `${row}: ${message}` }
    }),
    ...unlistedFolders(
      LAYERS,
      sources.map(({ path }) => path),
    ).map((folder) => ({
      path: TABLES,
      line: 1,
      rule: 'layout',
      message: `${folder} has no row in LAYERS, but its sibling folders do`,
    })),
  ]
}

interface StaleRow {
  readonly row: string
  readonly message: string
}

/** Returns the patterns that match no file. */
export function staleRows(patterns: readonly string[], paths: readonly string[]): StaleRow[] {
  return [...new Set(patterns)]
    .filter((pattern) => !paths.some((path) => matches(path, [pattern])))
    .map((row) => ({ row, message: 'matches no file' }))
}

/**
 * Returns the `node:` modules and platform calls that the lint config permits files to use, but that they do
 * not use.
 */
export function unusedPermissions(edges: readonly Edge[], sources: readonly SourceFile[]): StaleRow[] {
  return edges.flatMap(({ files, modules, calls = [] }) => {
    const edgeSources = sources.filter(({ path }) => matches(path, files) && !isTest(path))
    const imported = new Set(edgeSources.flatMap(({ imports }) => imports.map(({ specifier }) => specifier)))
    return [
      ...modules.filter((name) => !imported.has(name)),
      ...calls.filter((name) => !edgeSources.some(({ code }) => code.search(callPattern(name)) >= 0)),
    ].map((permission) => ({ row: files[0]!, message: `unused permission for ${permission}` }))
  })
}

/** Returns the folders that have no import rule in the lint config although a sibling folder has one. */
export function unlistedFolders(layers: readonly Layer[], paths: readonly string[]): string[] {
  const listed = new Set(layers.map(({ folder }) => folder))
  const parents = new Set(layers.map(({ folder }) => parentOf(folder)))
  const unlisted = paths.map((path) => {
    const folders = foldersOf(path)
    const above = folders.findLastIndex((folder) => listed.has(folder))
    return folders.slice(above + 1).findLast((folder) => parents.has(parentOf(folder)))
  })
  return [...new Set(unlisted)].filter((folder) => folder !== undefined)
}

function parentOf(path: string): string {
  return path.replace(/[^/]+\/?$/, '')
}

/** Returns a path's ancestor folders: `a/` and `a/b/` for `a/b/c.ts`. */
function foldersOf(path: string): string[] {
  const parts = path.split('/').slice(0, -1)
  return parts.map((_, index) => `${parts.slice(0, index + 1).join('/')}/`)
}
