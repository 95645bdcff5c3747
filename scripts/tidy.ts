import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { argv } from 'node:process'
import { pathToFileURL } from 'node:url'
import { checkComplexityExemptions } from './tidy/complexity-exemptions.ts'
import { checkNames } from './tidy/constant-naming.ts'
import { checkFileName, checkStructure } from './tidy/function-length-and-docstrings.ts'
import { checkImports, type DeclaredPackages } from './tidy/imports.ts'
import {
  checkAdrIndex,
  checkLinks,
  checkMachinePaths,
  checkPageLength,
  checkSubjects,
  type TextFile,
} from './tidy/markdown-checks.ts'
import { checkPacking } from './tidy/packing.ts'
import { checkPurity } from './tidy/purity.ts'
import { checkCalls } from './tidy/restricted-calls.ts'
import { checkRules } from './tidy/rule-id-references.ts'
import { type Finding, parseSource } from './tidy/source-file.ts'
import { checkTables } from './tidy/stale-layering-config.ts'
import { checkExports } from './tidy/unused-exports.ts'

const SKIPPED_FOLDERS = new Set([
  'dist',
  'docs/site/dist',
  'sdk/javascript/dist',
  'sdk/java/target',
  'examples/java/target',
  '.git',
  'coverage',
  'data',
  'millrace-data',
  'tutorial-data',
])
/** Skipped at any depth. */
const SKIPPED_FOLDER_NAMES = new Set(['node_modules', '.next'])
const SKIPPED_FILES = new Set(['package-lock.json', 'LICENSE'])
const TEXT_FILE = /\.(?:tsx?|md|json|py|sh|xml|yml|yaml|txt|js|mjs)$|(?:^|\/)(?:run|\.gitignore)$/

/**
 * Runs the project's lint rules. A `tidy: allow RULE: why` comment suppresses a finding on its line or the
 * next. A suppression that is unused or has no reason is itself a finding.
 */
export function tidy(files: readonly TextFile[], packages: DeclaredPackages): Finding[] {
  const paths = new Set(files.map((file) => file.path))
  const texts = new Map(files.map((file) => [file.path, file.text]))
  // An example is an application with its own packages, so the rules for source code do not apply to it.
  const sources = files
    .filter((file) => /\.tsx?$/.test(file.path) && !file.path.startsWith('examples/'))
    .map((file) => parseSource(file.path, file.text))
  const findings = [
    ...checkImports(sources, packages),
    ...checkExports(sources, packages.entries ?? []),
    ...checkPurity(sources),
    ...checkRules(files, sources),
    ...checkTables(files, sources),
    ...checkAdrIndex(files),
    ...checkComplexityExemptions(files),
  ]
  for (const source of sources) {
    findings.push(
      ...checkCalls(source),
      ...checkStructure(source),
      ...checkNames(source),
      ...checkPacking(source),
      ...checkSubjects(source),
    )
  }
  for (const file of files) {
    findings.push(...checkFileName(file.path), ...checkMachinePaths(file))
    if (file.path.endsWith('.md')) {
      findings.push(...checkLinks(file, paths, (path) => texts.get(path) ?? ''), ...checkPageLength(file))
    }
  }
  const suppressions = sources.flatMap((source) => findSuppressions(source.path, source.comments))
  return applySuppressions(findings, suppressions).sort(
    (a, b) => compare(a.path, b.path) || a.line - b.line || compare(a.rule, b.rule),
  )
}

function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

interface Suppression {
  readonly path: string
  readonly line: number
  readonly rule: string
  readonly reason: string
}

function findSuppressions(path: string, comments: string): Suppression[] {
  return comments.split('\n').flatMap((text, index) => {
    const match = /\btidy: allow ([a-z-]+)(?:: *(.*?))? *(?:\*\/)?$/.exec(text.trimEnd())
    return match === null ? [] : [{ path, line: index + 1, rule: match[1]!, reason: match[2] ?? '' }]
  })
}

function applySuppressions(findings: readonly Finding[], suppressions: readonly Suppression[]): Finding[] {
  const covers = (suppression: Suppression, finding: Finding): boolean =>
    suppression.reason !== '' &&
    suppression.path === finding.path &&
    suppression.rule === finding.rule &&
    (suppression.line === finding.line || suppression.line + 1 === finding.line)
  const remaining = findings.filter(
    (finding) => !suppressions.some((suppression) => covers(suppression, finding)),
  )
  for (const suppression of suppressions) {
    const { path, line, rule } = suppression
    if (suppression.reason === '')
      remaining.push({ path, line, rule: 'allow', message: `the suppression of ${rule} needs a reason` })
    else if (!findings.some((finding) => covers(suppression, finding))) {
      remaining.push({ path, line, rule: 'allow', message: `unused suppression of ${rule}` })
    }
  }
  return remaining
}

function readFiles(root: string, folder = ''): TextFile[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = folder === '' ? entry.name : `${folder}/${entry.name}`
    if (entry.isDirectory())
      return SKIPPED_FOLDERS.has(path) || SKIPPED_FOLDER_NAMES.has(entry.name) ? [] : readFiles(root, path)
    if (!entry.isFile() || SKIPPED_FILES.has(path)) return []
    return [{ path, text: TEXT_FILE.test(path) ? readFileSync(join(root, path), 'utf8') : '' }]
  })
}

function readPackages(root: string): DeclaredPackages {
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    dependencies?: Record<string, string>
    peerDependencies?: Record<string, string>
    devDependencies?: Record<string, string>
    exports?: Record<string, { types: string }>
  }
  return {
    dependencies: new Set(Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies })),
    devDependencies: new Set(Object.keys(manifest.devDependencies ?? {})),
    entries: Object.values(manifest.exports ?? {}).map(({ types }) =>
      types.replace('./dist/types/', '').replace('.d.ts', '.ts'),
    ),
  }
}

function main(root: string): number {
  const findings = tidy(readFiles(root), readPackages(root))
  for (const { path, line, rule, message } of findings) console.log(`${path}:${line}: ${rule}: ${message}`)
  if (findings.length > 0) console.error(`tidy: ${findings.length} problem(s) found`)
  return findings.length > 0 ? 1 : 0
}

if (argv[1] !== undefined && import.meta.url === pathToFileURL(resolve(argv[1])).href) {
  process.exitCode = main(process.cwd())
}
