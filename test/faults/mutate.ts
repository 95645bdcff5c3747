import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { outcomeOf } from '../support/child.ts'
import type { Mutant } from './mutants.ts'

/** The built files of which a mutant is a changed copy, and where the copies are: below node_modules' parent, as they are. */
export const BUILT = fileURLToPath(new URL('../..', import.meta.url))
/** One directory per process, because CI runs two harnesses at once. */
const COPY = `${BUILT}mutant-${process.pid}/`

/** A program that says what it finds in a line that begins with 'FOUND', and ends with another code than 0 then. */
interface Finder {
  readonly program: string
  readonly args: readonly string[]
  /** Folders that it needs, all below the built files. */
  readonly folders: readonly string[]
  /** A mutant that comes to no end is found by that. */
  readonly timeMsMax: number
  /**
   * Extra arguments, by mutant name, that found a mutant before: a seed or a trial. They only save time. If a hint no
   * longer finds its mutant, the full search runs.
   */
  readonly hints?: Readonly<Record<string, readonly string[]>>
}

/** The mutants whose name has `text`. Throws where there is none. */
export function mutantsNamed<Kind extends Mutant>(mutants: readonly Kind[], text: string): readonly Kind[] {
  const named = mutants.filter(({ name }) => name.includes(text))
  if (named.length === 0) throw new Error(`no mutant has a name with: ${text}`)
  return named
}

/** Runs a program on every mutant. Resolves to the names of those that it has not found. */
export async function survivingMutants(
  mutants: readonly Mutant[],
  finder: Finder,
  say: (line: string) => void,
): Promise<string[]> {
  const surviving: string[] = []
  copyFolders(finder.folders, COPY)
  for (const mutant of mutants) {
    applyEdits(mutant, COPY)
    const hint = finder.hints?.[mutant.name]
    const hinted = hint === undefined ? null : await finds({ ...finder, args: [...finder.args, ...hint] })
    const finding = hinted ?? (await finds(finder))
    for (const { file } of mutant.edits) cpSync(`${BUILT}${file}`, `${COPY}${file}`)
    if (finding === null) surviving.push(mutant.name)
    say(
      `${finding === null ? 'NOT FOUND' : 'found'}: ${mutant.name}${finding === null ? '' : ` (${finding})`}`,
    )
  }
  rmSync(COPY, { recursive: true, force: true })
  return surviving
}

/** Copies folders of the built files to `copy`, a path below them that ends in '/', with the changes of a mutant. */
export function copyBuilt(mutant: Mutant, folders: readonly string[], copy: string): void {
  copyFolders(folders, copy)
  applyEdits(mutant, copy)
}

function copyFolders(folders: readonly string[], copy: string): void {
  rmSync(copy, { recursive: true, force: true })
  for (const part of folders) cpSync(`${BUILT}${part}`, `${copy}${part}`, { recursive: true })
}

function applyEdits(mutant: Mutant, copy: string): void {
  for (const { file, find, replace } of mutant.edits) {
    // What an earlier build has left is nobody's fault.
    if (!existsSync(`${BUILT}../${file.replace(/js$/, 'ts')}`))
      throw new Error(`${mutant.name}: there is no ${file} any more`)
    const path = `${copy}${file}`
    const source = readFileSync(path, 'utf8')
    const parts = source.split(find)
    if (parts.length < 2) throw new Error(`${mutant.name}: ${file} has no ${find}`)
    writeFileSync(path, parts.join(replace))
  }
}

/** Runs the program on the copy, and resolves to what it reports; null: nothing. */
async function finds({ program, args, timeMsMax }: Finder): Promise<string | null> {
  const options = { timeoutMs: timeMsMax }
  const { code, signal, stdout, stderr } = await outcomeOf(
    process.execPath,
    [`${COPY}${program}`, ...args],
    options,
  )
  if (signal !== null) return 'it came to no end'
  if (code === 0) return null
  const output = stdout + stderr
  const missing = /ERR_MODULE_NOT_FOUND|Cannot find module '.*'/.exec(output)
  if (missing !== null) throw new Error(`${program} needs more folders than it has: ${output.slice(-1_000)}`)
  return /^FOUND (.*)$/m.exec(output)?.[1] ?? output.trim().split('\n').at(-1) ?? 'it failed'
}
