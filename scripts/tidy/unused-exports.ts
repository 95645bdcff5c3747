import { resolveImport } from './imports.ts'
import { DATA_FILES, matches } from './layering-config.ts'
import { type Finding, lineOf, type SourceFile } from './source-file.ts'

const DECLARATION =
  /^export (?:declare )?(?:abstract )?(?:async )?(?:function\*?|class|interface|type|const|let) (\w+)/gm

/** Matches paths of compiled files. Another process loads these, so all their exports count as used. */
const BUILT_FILE = /(?:\bdist\/|\bbuiltFile\(')([\w/-]+)\.js\b/g

/** Matches a module augmentation, which can extend an interface only if it is exported. */
const AUGMENTATION = /^declare module '(\.[^']+)' \{\s*interface (\w+)/gm

/**
 * Reports exports that no other file imports, counting tests. `entries` are the package's entry points, which
 * are exempt. Without entry points every file is public, so nothing is reported.
 */
export function checkExports(files: readonly SourceFile[], entries: readonly string[]): Finding[] {
  if (entries.length === 0) return []
  const used = new Set<string>()
  for (const file of files) {
    for (const [, built] of file.text.matchAll(BUILT_FILE)) used.add(`${built}.ts *`)
    for (const [, specifier, name] of file.text.matchAll(AUGMENTATION))
      used.add(`${resolveImport(file.path, specifier!)} ${name}`)
    for (const { specifier, names } of file.imports) {
      if (!specifier.startsWith('.')) continue
      const path = resolveImport(file.path, specifier)
      for (const name of names) used.add(`${path} ${name}`)
    }
  }
  return files.flatMap(({ path, code, lineStarts }) => {
    if (matches(path, DATA_FILES) || entries.includes(path) || used.has(`${path} *`)) return []
    return [...code.matchAll(DECLARATION)].flatMap((match) => {
      if (used.has(`${path} ${match[1]}`)) return []
      const message = `${match[1]} is exported but never imported`
      return [{ path, line: lineOf(lineStarts, match.index), rule: 'unused-export', message }]
    })
  })
}
