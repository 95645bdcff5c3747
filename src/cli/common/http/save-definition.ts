import type { RequestInput } from '../../../../sdk/javascript/src/http-client.ts'
import { jsonMembers, parseJson, stringifyJson } from '../../../base/exact-json.ts'
import { mergeSettings } from '../../../endpoint/merge-settings.ts'
import { CliError, EXIT_USAGE, usageError } from '../cli-error.ts'
import type { CliCommand } from '../command-runner.ts'
import { parseJsonFile } from '../io/parse-json.ts'
import { readTextFile } from '../io/read-file.ts'
import { collectStrings } from '../option-parsers.ts'
import { hasHttpStatus, nullIfNotFound } from './broker-http-error.ts'

/** How often a command reads and writes a definition that other clients keep changing. */
const ATTEMPTS_MAX = 5
/** The fields that `describe` prints, but that are not settings. */
const READ_ONLY_FIELDS = ['id', 'name', 'counts', 'state', 'status', 'owner', 'blocked_reason', 'secrets']

type Fields = Record<string, unknown>

/** The options that `withDefinitionOptions` adds. */
export interface DefinitionOptions {
  readonly unset?: readonly string[]
  readonly replace?: true
  readonly file?: string
}

/** The headers that make a write fail if the resource has changed since it was read. */
export type Precondition = { 'If-Match'?: string; 'If-None-Match'?: string }

interface Resource<Definition, Result> {
  /** Resolves to null, or rejects with a 404, if the resource does not exist. */
  read(): Promise<{ readonly data: object; readonly response?: Pick<Response, 'headers'> } | null>
  /** Returns the settings that the command line gives. They are applied to `base`. */
  changes(base: Partial<Definition>): RequestInput<Partial<Definition>>
  /** The paths of stored settings that are alternatives to the changes. */
  readonly superseded?: readonly string[]
  write(definition: Definition, precondition: Precondition): Promise<Result>
}

/** Adds the options and help that all users of `saveDefinition` share. */
export function withDefinitionOptions(command: CliCommand): CliCommand {
  return command
    .option(
      '--unset <field>',
      'return a setting to its default, by its JSON name or dotted path; repeatable',
      collectStrings,
    )
    .option('--replace', 'return all settings that you omit to their defaults')
    .option('--file <path>', 'replace all settings with those of a JSON file; other options override them')
    .details(
      'Settings that you omit keep their values, and a repeatable option replaces its whole list. For a setting that has no option, edit the output of `describe --json` and pass it with --file.',
    )
}

/**
 * Implements a `set` command: creates a resource, or changes only the given settings of it. Flags are checked
 * against the stored settings, so this function reads the definition first. It does not validate the result.
 */
export async function saveDefinition<Definition, Result>(
  { unset = [], replace, file }: DefinitionOptions,
  resource: Resource<Definition, Result>,
): Promise<Result> {
  const write = (settings: object, precondition: Precondition) => {
    const without = (json: string, path: string) => withoutField(json, path) ?? json
    let json = READ_ONLY_FIELDS.reduce(without, stringifyJson(settings))
    for (const path of unset) {
      const rest = withoutField(json, path)
      if (rest === null)
        throw usageError(
          `cannot unset ${path}, because it is not set; the settings are: ${settingPaths(JSON.parse(json)).join(', ') || 'none'}`,
        )
      json = rest
    }
    const base = parseJson((resource.superseded ?? []).reduce(without, json)) as Fields
    const changes = resource.changes(base as Partial<Definition>)
    return resource.write(mergeSettings(base, changes as Fields) as Definition, precondition)
  }
  if (file !== undefined) return write(readDefinitionFile(file), {})
  if (replace) return write({}, {})
  for (let attempt = 1; ; attempt++) {
    const stored = await resource.read().catch((error) => {
      if (hasHttpStatus(error, 403))
        error.message += ' (to save without reading the stored settings, pass --replace)'
      return nullIfNotFound(error)
    })
    const etag = stored?.response?.headers.get('etag')
    try {
      return await write({ ...stored?.data }, etag ? { 'If-Match': etag } : { 'If-None-Match': '*' })
    } catch (error) {
      if (stored !== null && unset.length === 0 && error instanceof CliError && error.exitCode === EXIT_USAGE)
        error.message += ' (stored settings are kept unless you pass --unset FIELD or --replace)'
      if (!hasHttpStatus(error, 412) || attempt === ATTEMPTS_MAX) throw error
    }
  }
}

/** Returns the names of the settings, with a dotted path for each member of a group such as `retry`. */
function settingPaths(fields: Fields): string[] {
  return Object.entries(fields).flatMap(([name, value]) => {
    const members = typeof value === 'object' && !Array.isArray(value) ? Object.keys(value ?? {}) : []
    return members.length === 0 ? name : members.map((member) => `${name}.${member}`)
  })
}

/** Removes the field at a dotted path from JSON text, which keeps the rest of a payload exact. Null if it is missing. */
function withoutField(json: string, path: string): string | null {
  if (!json.startsWith('{')) return null
  const members = jsonMembers(json)
  if (!members.delete(path)) {
    const [name, ...rest] = path.split('.') as [string, ...string[]]
    const inner = withoutField(members.get(name) ?? '', rest.join('.'))
    if (inner === null) return null
    members.set(name, inner)
  }
  return `{${Array.from(members, ([name, text]) => `${JSON.stringify(name)}:${text}`).join()}}`
}

function readDefinitionFile(file: string): Fields {
  const value = parseJsonFile(readTextFile(file), file)
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return { ...value }
  throw new CliError(`invalid definition in ${file}: the file must contain a JSON object`)
}
