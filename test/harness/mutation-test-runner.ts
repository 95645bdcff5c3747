import {
  cpSync,
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { fileURLToPath } from 'node:url'
import { runUnchecked } from '../support/runtime/child-process.ts'
import type { Mutant } from './mutant.ts'
import { UsageError } from './options.ts'

/** The compiler's output directory. Mutated copies go inside it so that they can resolve node_modules. */
export const BUILD_DIRECTORY = fileURLToPath(new URL('../..', import.meta.url))
/**
 * The directory for mutated copies of the build. Each process has its own, so that several harnesses can
 * run at once.
 */
const MUTANT_DIRECTORY = `${BUILD_DIRECTORY}mutant-${process.pid}/`

/**
 * Errors that an invalid edit causes. A SyntaxError from JSON.parse means corrupt data, so it is a finding.
 */
const BROKEN_CODE = /ReferenceError.*|\w+ is not defined.*|SyntaxError(?!.*JSON).*|ERR_MODULE_NOT_FOUND.*/

export interface MutantSuite<Kind extends Mutant> {
  readonly list: readonly Kind[]
  /** Resolves to the finding, or to null if the mutant survived. Throws if the mutant is broken. */
  readonly detect: (mutant: Kind) => Promise<string | null>
}

/** Runs every `stride`th mutant whose name contains `filter`. Resolves to whether all were detected. */
export async function runMutants<Kind extends Mutant>(
  { list, detect }: MutantSuite<Kind>,
  filter: string,
  stride = 1,
): Promise<boolean> {
  const selected = list.filter(({ name }) => name.includes(filter)).filter((_, index) => index % stride === 0)
  if (stride === 0) throw new UsageError('--every must be at least 1')
  if (list.length === 0) throw new UsageError('there are no mutants for these options')
  if (selected.length === 0) throw new UsageError(`no mutant name contains '${filter}'`)
  let found = 0
  for (const mutant of selected) {
    try {
      const finding = await detect(mutant)
      throwIfBroken(finding ?? '')
      if (finding !== null) found++
      console.log(
        finding === null ? `NOT FOUND: ${mutant.name}` : `found: ${mutant.name} (${finding.slice(0, 300)})`,
      )
    } catch (error) {
      console.log(`BROKEN: ${mutant.name} (${(error as Error).message})`)
    }
  }
  rmSync(MUTANT_DIRECTORY, { recursive: true, force: true })
  console.log(`${found} of ${selected.length} mutants found`)
  return found === selected.length
}

export function throwIfBroken(output: string): void {
  const match = BROKEN_CODE.exec(output)
  if (match !== null) throw new Error(match[0])
}

/**
 * Returns a detector that runs the harness `command` in a mutated build. A timeout counts as a finding.
 * `hints` are extra arguments, by mutant name, that found a mutant before. If a hint misses, the full search
 * runs.
 */
export function rerunMutated(
  command: readonly (string | number)[],
  timeoutMs: number,
  hints: Readonly<Record<string, readonly string[]>> = {},
): MutantSuite<Mutant>['detect'] {
  async function run(hint: readonly string[]): Promise<string | null> {
    const args = [`${MUTANT_DIRECTORY}test/harness/main.js`, ...command.map(String), ...hint]
    const { code, signal, stdout, stderr } = await runUnchecked(process.execPath, args, { timeoutMs })
    if (code === 0) return null
    if (code === 2) throw new Error(stderr.trim())
    const output = stdout + stderr
    throwIfBroken(output)
    if (signal !== null) return 'timed out'
    return /^FOUND (.*)$/m.exec(output)?.[1] ?? output.trim().split('\n').at(-1)!
  }
  return async (mutant) => {
    if (!isLinked) {
      rmSync(MUTANT_DIRECTORY, { recursive: true, force: true })
      for (const folder of ['bench', 'bin', 'scripts', 'sdk', 'src', 'test']) linkFolder(folder)
      isLinked = true
    }
    try {
      applyEdits(mutant, MUTANT_DIRECTORY)
      const hint = hints[mutant.name]
      return (hint && (await run(hint))) ?? (await run([]))
    } finally {
      for (const { file } of mutant.edits)
        if (existsSync(BUILD_DIRECTORY + file))
          replaceFile(MUTANT_DIRECTORY + file, readFileSync(BUILD_DIRECTORY + file, 'utf8'))
    }
  }
}

let isLinked = false

function linkFolder(folder: string): void {
  mkdirSync(MUTANT_DIRECTORY + folder, { recursive: true })
  for (const entry of readdirSync(BUILD_DIRECTORY + folder, { withFileTypes: true })) {
    const path = `${folder}/${entry.name}`
    if (entry.isDirectory()) linkFolder(path)
    else if (path.endsWith('js')) linkSync(BUILD_DIRECTORY + path, MUTANT_DIRECTORY + path)
  }
}

/** Unlinks the file first, because writing to a hard link would also change the original build. */
function replaceFile(path: string, contents: string): void {
  rmSync(path)
  writeFileSync(path, contents)
}

/**
 * Copies build folders and applies a mutant. `destination` must be inside the build directory and end with
 * '/'.
 */
export function copyMutatedBuild(mutant: Mutant, folders: readonly string[], destination: string): void {
  rmSync(destination, { recursive: true, force: true })
  for (const folder of folders)
    cpSync(`${BUILD_DIRECTORY}${folder}`, `${destination}${folder}`, { recursive: true })
  applyEdits(mutant, destination)
}

function applyEdits(mutant: Mutant, destination: string): void {
  for (const { file, find, replace } of mutant.edits) {
    // Do not mutate stale output from an earlier build.
    if (!existsSync(`${BUILD_DIRECTORY}../${file.replace(/js$/, 'ts')}`))
      throw new Error(`the source of ${file} no longer exists`)
    const path = `${destination}${file}`
    const source = readFileSync(path, 'utf8')
    const parts = source.split(find)
    if (parts.length < 2) throw new Error(`${file} does not contain ${find}`)
    replaceFile(path, parts.join(replace))
  }
}
