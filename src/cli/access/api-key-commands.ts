import type { ApiKey } from '../../../sdk/javascript/src/generated/paths.ts'
import type { ScopeRule } from '../../model/security/access-control.ts'
import type { AclOperation } from '../../security/acl/acl-binding.ts'
import { PRESET_NAMES } from '../../security/acl/presets.ts'
import { usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { describeListed } from '../common/names/describe-listed.ts'
import { parseDurationOption } from '../common/time-arguments.ts'
import { randomPassword } from '../security/password-input.ts'
import { formatPattern, parseOperations, parseResourcePatterns, withResourceOptions } from './acl-commands.ts'
import { brokerVariables, formatVariables } from './client-environment.ts'
import { createPresetUser, type PresetOptions, parsePreset, withPresetOptions } from './preset-users.ts'

const OWNER_SUFFIX_BYTES = 4
/** A backup needs the Kafka protocol, which does not accept API keys. */
const KEY_PRESETS = PRESET_NAMES.filter((name) => name !== 'backup')

interface CreateOptions extends PresetOptions {
  readonly owner?: string
  readonly description?: string
  readonly expires?: string
  readonly allow?: readonly AclOperation[]
}

/**
 * Implements `apikey create`: creates an API key. Only the key, or a preset's environment variables, are printed
 * on stdout, so that scripts can capture them.
 */
async function apiKeyCreate(context: HttpContext, options: CreateOptions): Promise<void> {
  const { io, output, http } = context
  const { owner, description, expires, allow = [], preset, prefix, ...rest } = options
  const patterns = parseResourcePatterns(rest)
  if ((patterns.length === 0) !== (allow.length === 0))
    throw usageError('to restrict an API key, pass both --allow and a resource such as --topic NAME')
  if (preset !== undefined && allow.length > 0) throw usageError('pass either --preset or --allow')
  const lifetimeMs = parseDurationOption('--expires', expires) ?? undefined
  const create = async (owner: string | undefined, scope: ScopeRule[]) => {
    const body = { owner, description, expires_in_ms: lifetimeMs, ...(scope.length === 0 ? {} : { scope }) }
    const { data } = await http.POST('/v1/api-keys', { body })
    output.info(`created API key ${data.id}; save the key now, because it cannot be shown again`)
    return data
  }
  const user = owner ?? `${preset}-${io.environment.randomBytes(OWNER_SUFFIX_BYTES).toString('hex')}`
  const acls = parsePreset(user, options)
  if (acls === null) {
    const key = await create(
      owner,
      patterns.flatMap((pattern) => allow.map((operation) => ({ ...pattern, operation }))),
    )
    return output.data(key, key.key)
  }
  const variables = await brokerVariables(context)
  // A key shares its owner's quotas, memory and definitions, so it gets a user of its own (ADR 139).
  await createPresetUser(context, { user, password: randomPassword(io), acls }, async () => {
    // Without a scope, the key follows later changes to its user's ACLs.
    const key = await create(user, [])
    const environment: Record<string, string> = { ...variables, MILLRACE_API_KEY: key.key }
    await output.data({ ...key, environment }, formatVariables(environment))
  })
  output.info(`created user ${user}, which owns the key`)
}

/**
 * Implements `apikey list`: lists the caller's API keys, or all keys if the caller has describe permission on
 * the cluster.
 */
async function apiKeyList({ output, http }: HttpContext): Promise<void> {
  const { data } = await http.GET('/v1/api-keys')
  await output.list(data.keys, {
    empty: 'no API keys',
    columns: [
      { title: 'ID', value: (key) => key.id },
      { title: 'OWNER', name: true, value: (key) => key.owner },
      { title: 'EXPIRES', value: (key) => key.expires_at },
      { title: 'SCOPE', value: formatScope },
      { title: 'DESCRIPTION', value: (key) => key.description },
    ],
  })
}

function formatScope({ scope }: ApiKey): string {
  if (scope === undefined) return 'all'
  return scope.map((entry) => `${entry.operation} ${entry.type} ${formatPattern(entry)}`).join(', ')
}

/** Implements `apikey delete`: invalidates API keys immediately on all brokers. */
async function apiKeyDelete({ output, http }: HttpContext, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    const { data } = await http.DELETE('/v1/api-keys/{id}', { params: { path: { id } } })
    await output.status(data, `revoked API key ${id}`)
  }
}

/** Registers the `apikey` command and its subcommands. */
export function addApiKeyCommands(program: CliCommand): void {
  const group = program.command('apikey').description('manage API keys for HTTP, gRPC and Redis clients')
  withResourceOptions(withPresetOptions(group.command('create'), KEY_PRESETS))
    .description('create an API key and print it once')
    .option(
      '--owner <user>',
      'user that the key authenticates as (default: the current user); --preset creates this user (default: a generated name)',
    )
    .option('--description <text>', 'note on what the key is used for')
    .option('--expires <duration>', 'lifetime of the key, such as 90d (default: never expires)')
    .option(
      '--allow <operations>',
      'restrict the key to these operations on the given resources, such as read,write',
      parseOperations,
    )
    .httpAction(apiKeyCreate)
    .examples(
      'millrace apikey create --preset application --prefix shop- --owner shop > shop.env',
      "millrace apikey create --expires 90d --allow read --topic 'orders*'",
    )
  withHttpOption(group.command('list').alias('ls'))
    .description('list your API keys, or all keys if you have describe permission on the cluster')
    .httpAction(apiKeyList)
    .examples('millrace apikey list')
  withHttpOption(group.command('describe <id>'))
    .description('show the owner, scope and expiry of an API key')
    .httpAction(async ({ output, http }, id: string) => {
      const { keys } = (await http.GET('/v1/api-keys')).data
      await describeListed(
        output,
        `API key ${id}`,
        keys.find((key) => key.id === id),
      )
    })
    .examples('millrace apikey describe Zk3vT0aB9xQe')
  withHttpOption(group.command('delete <id...>').alias('revoke'))
    .description('revoke API keys immediately')
    .httpAction(apiKeyDelete)
    .examples('millrace apikey delete Zk3vT0aB9xQe')
}
