import type { Command } from 'commander'
import type { RuleOperation } from '../../src/security/rules/access-rule.ts'
import { BrokerHttp, type HttpOption, withHttpOption } from '../broker-http.ts'
import { rightOf } from '../counter-http.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { renderTable } from '../table.ts'
import { parseDuration } from '../time.ts'
import type { Wiring } from '../wiring.ts'
import { parseOperations, patternsOf, withResources } from './acl.ts'

const PATH = '/v1/api-keys'

interface CreateOptions extends HttpOption {
  readonly owner?: string
  readonly description?: string
  readonly expires?: string
  readonly allow?: readonly RuleOperation[]
}

interface ShownKey {
  readonly id: string
  readonly owner: string
  readonly description: string
  readonly created: string
  readonly expires: string | null
  readonly scope?: readonly {
    readonly operation: string
    readonly type: string
    readonly pattern: string
    readonly name: string
  }[]
}

/** `apikey create`: the key alone goes to the output, so that a script can take it from there. */
async function apiKeyCreate(io: Io, json: boolean, options: CreateOptions): Promise<number> {
  const { owner, description, expires, allow = [], ...others } = options
  const patterns = patternsOf(others)
  if ((patterns.length === 0) !== (allow.length === 0))
    throw new CliError(
      'to restrict an API key, pass both --allow and a resource such as --topic NAME',
      EXIT_USAGE,
    )
  const lifetimeMs = expires === undefined ? undefined : parseDuration(expires)
  if (lifetimeMs === null)
    throw new CliError(`invalid --expires '${expires}': expected a duration such as 90d`, EXIT_USAGE)
  const scope = patterns.flatMap((pattern) => allow.map((operation) => ({ ...pattern, operation })))
  const body = { owner, description, expires_in_ms: lifetimeMs, ...(scope.length === 0 ? {} : { scope }) }
  const made = rightOf(await new BrokerHttp(io, others).askJson('POST', PATH, body))
  const { key, id } = made as ShownKey & { readonly key: string }
  await io.out(`${json ? JSON.stringify(made) : key}\n`)
  if (!json) io.note(`created API key ${id}; save the key now, because it cannot be shown again`)
  return EXIT_OK
}

/** `apikey list`: your own keys, or all for whoever may describe the cluster. */
async function apiKeyList(io: Io, json: boolean, options: HttpOption): Promise<number> {
  const answer = rightOf(await new BrokerHttp(io, options).askJson('GET', PATH))
  const { keys } = answer as { readonly keys: readonly ShownKey[] }
  if (json) for (const key of keys) await io.out(`${JSON.stringify(key)}\n`)
  else if (keys.length === 0) io.note('no API keys')
  else {
    const heading = ['ID', 'OWNER', 'EXPIRES', 'SCOPE', 'DESCRIPTION'].map((title) => ({
      title,
      name: title === 'OWNER',
    }))
    const rows = keys.map((key) => [key.id, key.owner, key.expires ?? '-', scopeText(key), key.description])
    await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  }
  return EXIT_OK
}

function scopeText({ scope }: ShownKey): string {
  if (scope === undefined) return 'all'
  return scope
    .map(
      ({ operation, type, pattern, name }) =>
        `${operation} ${type} ${name}${pattern === 'prefixed' ? '*' : ''}`,
    )
    .join(', ')
}

/** `apikey revoke`: has keys count no more, at once and on all brokers. */
async function apiKeyRevoke(
  io: Io,
  json: boolean,
  ids: readonly string[],
  options: HttpOption,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  for (const id of ids) {
    const revoked = rightOf(await http.askJson('DELETE', `${PATH}/${encodeURIComponent(id)}`))
    if (json) await io.out(`${JSON.stringify(revoked)}\n`)
    else io.note(`revoked API key ${id}`)
  }
  return EXIT_OK
}

/** The `apikey` group of commands. */
export function apiKeyCommands(program: Command, wiring: Wiring): void {
  const group = program.command('apikey').description('manage API keys for HTTP, gRPC and Redis clients')
  const create = withResources(group.command('create'))
    .description('create an API key and print it once')
    .option('--owner <user>', 'user that the key authenticates as (default: the current user)')
    .option('--description <text>', 'note on what the key is used for')
    .option('--expires <duration>', 'lifetime of the key, such as 90d (default: never expires)')
    .option(
      '--allow <operations>',
      'restrict the key to these operations on the given resources, such as read,write',
      parseOperations,
    )
    .action((options: CreateOptions) =>
      wiring.local(create, (io, json) => apiKeyCreate(io, json, { ...options })),
    )
  wiring.example(create, "millrace apikey create --expires 90d --allow read --topic 'orders*'")
  const list = withHttpOption(group.command('list').alias('ls'))
    .description('list your API keys, or all keys if you have describe permission on the cluster')
    .action((options: HttpOption) => wiring.local(list, (io, json) => apiKeyList(io, json, options)))
  wiring.example(list, 'millrace apikey list')
  const revoke = withHttpOption(group.command('revoke <id...>'))
    .description('revoke API keys immediately')
    .action((ids: readonly string[], options: HttpOption) =>
      wiring.local(revoke, (io, json) => apiKeyRevoke(io, json, ids, options)),
    )
  wiring.example(revoke, 'millrace apikey revoke Zk3vT0aB9xQe')
}
