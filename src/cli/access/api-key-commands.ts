import type { AclOperation } from '../../security/acl/acl-binding.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, bodyOrThrow, type HttpOption } from '../common/http/broker-http-client.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { renderTable } from '../common/io/table.ts'
import { parseDuration } from '../common/time-arguments.ts'
import { parseOperations, parseResourcePatterns, withResourceOptions } from './acl-commands.ts'

const PATH = '/v1/api-keys'

interface CreateOptions extends HttpOption {
  readonly owner?: string
  readonly description?: string
  readonly expires?: string
  readonly allow?: readonly AclOperation[]
}

interface ApiKeyResponse {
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

/**
 * Implements `apikey create`: creates an API key. Only the key is printed on stdout, so that scripts can
 * capture it.
 */
async function apiKeyCreate({ io, json }: CommandContext, options: CreateOptions): Promise<number> {
  const { owner, description, expires, allow = [], ...rest } = options
  const patterns = parseResourcePatterns(rest)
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
  const created = bodyOrThrow(await new BrokerHttpClient(io, rest).requestJson('POST', PATH, body))
  const { key, id } = created as ApiKeyResponse & { readonly key: string }
  await io.out(`${json ? JSON.stringify(created) : key}\n`)
  if (!json) io.log(`created API key ${id}; save the key now, because it cannot be shown again`)
  return EXIT_OK
}

/**
 * Implements `apikey list`: lists the caller's API keys, or all keys if the caller has describe permission on
 * the cluster.
 */
async function apiKeyList({ io, json }: CommandContext, options: HttpOption): Promise<number> {
  const response = bodyOrThrow(await new BrokerHttpClient(io, options).requestJson('GET', PATH))
  const { keys } = response as { readonly keys: readonly ApiKeyResponse[] }
  if (json) for (const key of keys) await io.out(`${JSON.stringify(key)}\n`)
  else if (keys.length === 0) io.log('no API keys')
  else {
    const columns = ['ID', 'OWNER', 'EXPIRES', 'SCOPE', 'DESCRIPTION'].map((title) => ({
      title,
      name: title === 'OWNER',
    }))
    const rows = keys.map((key) => [key.id, key.owner, key.expires ?? '-', formatScope(key), key.description])
    await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  }
  return EXIT_OK
}

function formatScope({ scope }: ApiKeyResponse): string {
  if (scope === undefined) return 'all'
  return scope
    .map(
      ({ operation, type, pattern, name }) =>
        `${operation} ${type} ${name}${pattern === 'prefixed' ? '*' : ''}`,
    )
    .join(', ')
}

/** Implements `apikey revoke`: invalidates API keys immediately on all brokers. */
async function apiKeyRevoke(
  { io, json }: CommandContext,
  ids: readonly string[],
  options: HttpOption,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  for (const id of ids) {
    const revoked = bodyOrThrow(await http.requestJson('DELETE', `${PATH}/${encodeURIComponent(id)}`))
    if (json) await io.out(`${JSON.stringify(revoked)}\n`)
    else io.log(`revoked API key ${id}`)
  }
  return EXIT_OK
}

/** Registers the `apikey` command and its subcommands. */
export function addApiKeyCommands(program: CliCommand): void {
  const group = program.command('apikey').description('manage API keys for HTTP, gRPC and Redis clients')
  withResourceOptions(group.command('create'))
    .description('create an API key and print it once')
    .option('--owner <user>', 'user that the key authenticates as (default: the current user)')
    .option('--description <text>', 'note on what the key is used for')
    .option('--expires <duration>', 'lifetime of the key, such as 90d (default: never expires)')
    .option(
      '--allow <operations>',
      'restrict the key to these operations on the given resources, such as read,write',
      parseOperations,
    )
    .localAction(apiKeyCreate)
    .examples("millrace apikey create --expires 90d --allow read --topic 'orders*'")
  withHttpOption(group.command('list').alias('ls'))
    .description('list your API keys, or all keys if you have describe permission on the cluster')
    .localAction(apiKeyList)
    .examples('millrace apikey list')
  withHttpOption(group.command('revoke <id...>'))
    .description('revoke API keys immediately')
    .localAction(apiKeyRevoke)
    .examples('millrace apikey revoke Zk3vT0aB9xQe')
}
