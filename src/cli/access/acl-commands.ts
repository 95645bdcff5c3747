import { InvalidArgumentError } from 'commander'
import { RESOURCE_TYPES, SERVICE_RESOURCES } from '../../extensions/declarations.ts'
import type { AclBinding, AclOperation, PatternType } from '../../security/acl/acl-binding.ts'
import {
  CLUSTER_RESOURCE_NAME,
  OPERATIONS,
  type Operation,
  type ResourceType,
} from '../../security/model/access-control.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK, EXIT_USAGE } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, bodyOrThrow, type HttpOption } from '../common/http/broker-http-client.ts'
import { fetchPages } from '../common/http/fetch-pages.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { renderTable } from '../common/io/table.ts'
import { parseCount } from '../common/option-parsers.ts'

export const ACLS_PATH = '/v1/access/rules'
const WILDCARD = '*'

interface AclResourcePattern {
  readonly type: ResourceType
  readonly pattern: PatternType
  readonly name: string
}

/** Values of ACL resource options such as `--topic`, keyed by commander's camelCase option names. */
type ResourceOptions = { readonly [option: string]: unknown }

interface PermissionOptions {
  readonly allow?: readonly AclOperation[]
  readonly deny?: readonly AclOperation[]
  readonly host?: string
}

/** Implements `acl list`: lists ACLs, optionally filtered by principal or resource. */
async function aclList(
  context: CommandContext,
  principal: string | undefined,
  { count, ...options }: HttpOption & ResourceOptions & { readonly count: number },
): Promise<number> {
  const { io } = context
  const http = new BrokerHttpClient(io, options)
  const subject = principal === undefined ? {} : { principal: toPrincipal(principal) }
  const patterns = parseResourcePatterns(options)
  const queries =
    patterns.length === 0 ? [subject] : patterns.map((entry) => ({ ...subject, ...resourceQuery(entry) }))
  const rules: AclBinding[] = []
  let hasMore = false
  for (const query of queries) {
    const page = await fetchPages<AclBinding>(http, ACLS_PATH, 'rules', count - rules.length, query)
    rules.push(...page.items)
    hasMore ||= page.hasMore
  }
  await printAcls(context, rules)
  if (hasMore) io.log(`showing the first ${count} ACLs; use --count to show more`)
  return EXIT_OK
}

/**
 * Builds the ACL query for a resource. A literal name also matches the prefixed and wildcard ACLs that apply
 * to it.
 */
function resourceQuery({ type, pattern, name }: AclResourcePattern): Readonly<Record<string, string>> {
  return { type, name, pattern: pattern === 'literal' && name !== WILDCARD ? 'match' : pattern }
}

async function printAcls({ io, json }: CommandContext, rules: readonly AclBinding[]): Promise<void> {
  if (json) for (const rule of rules) await io.out(`${JSON.stringify(rule)}\n`)
  else if (rules.length === 0) io.log('no ACLs')
  else {
    const columns = ['PRINCIPAL', 'PERMISSION', 'OPERATION', 'RESOURCE', 'NAME', 'HOST'].map((title) => ({
      title,
      name: title === 'PRINCIPAL',
    }))
    const rows = rules.map(({ principal, permission, operation, type, pattern, name, host }) => [
      ...[principal, permission, operation, type],
      ...[pattern === 'prefixed' ? `${name}${WILDCARD}` : name, host],
    ])
    await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  }
}

/** Implements `acl add`: creates one ACL for each combination of operation and resource. */
async function aclAdd(
  context: CommandContext,
  principal: string,
  { allow = [], deny = [], host = WILDCARD, ...options }: HttpOption & ResourceOptions & PermissionOptions,
): Promise<number> {
  const { io } = context
  const patterns = parseResourcePatterns(options)
  if (patterns.length === 0)
    throw new CliError('specify a resource for the ACL, such as --topic NAME', EXIT_USAGE)
  if (allow.length + deny.length === 0)
    throw new CliError('specify the operations with --allow or --deny, such as --allow read', EXIT_USAGE)
  const permissions = [
    ...allow.map((operation) => ({ operation, permission: 'allow' })),
    ...deny.map((operation) => ({ operation, permission: 'deny' })),
  ]
  const subject = { principal: toPrincipal(principal), host }
  const rules = patterns.flatMap((pattern) =>
    permissions.map((entry) => ({ ...pattern, ...subject, ...entry })),
  )
  const response = bodyOrThrow(
    await new BrokerHttpClient(io, options).requestJson('POST', ACLS_PATH, { rules }),
  )
  return printChange(context, 'added', (response as { readonly rules: readonly AclBinding[] }).rules)
}

/** Implements `acl remove`: deletes a principal's ACLs that match the options. */
async function aclRemove(
  context: CommandContext,
  principal: string,
  { allow, deny, host, ...options }: HttpOption & ResourceOptions & PermissionOptions,
): Promise<number> {
  const { io } = context
  const http = new BrokerHttpClient(io, options)
  const patterns = parseResourcePatterns(options)
  const permissions = [
    ...(allow ?? []).map((operation) => ({ operation, permission: 'allow' })),
    ...(deny ?? []).map((operation) => ({ operation, permission: 'deny' })),
  ]
  const subject = { principal: toPrincipal(principal), ...(host === undefined ? {} : { host }) }
  const removed: AclBinding[] = []
  for (const pattern of patterns.length === 0 ? [{}] : patterns)
    for (const entry of permissions.length === 0 ? [{}] : permissions) {
      const query = new URLSearchParams({ ...subject, ...pattern, ...entry })
      const response = bodyOrThrow(await http.requestJson('DELETE', `${ACLS_PATH}?${query}`))
      removed.push(...(response as { readonly rules: readonly AclBinding[] }).rules)
    }
  if (removed.length === 0)
    throw new CliError(`no matching ACLs found for ${subject.principal}`, EXIT_NOT_FOUND)
  return printChange(context, 'removed', removed)
}

async function printChange(
  context: CommandContext,
  verb: string,
  rules: readonly AclBinding[],
): Promise<number> {
  const { io, json } = context
  if (json) await printAcls(context, rules)
  else io.log(`${verb} ${rules.length} ${rules.length === 1 ? 'ACL' : 'ACLs'}`)
  return EXIT_OK
}

/** Adds the default `User:` prefix to a principal that has no type. */
function toPrincipal(text: string): string {
  return text.includes(':') ? text : `User:${text}`
}

/**
 * Converts options such as `--topic` to ACL resource patterns. A name that ends in `*` becomes a prefixed
 * pattern.
 */
export function parseResourcePatterns(options: ResourceOptions): readonly AclResourcePattern[] {
  return RESOURCE_TYPES.flatMap((type) => {
    const values = options[type.replace(/-./g, (part) => part.slice(1).toUpperCase())]
    if (values === true) return [{ type, pattern: 'literal', name: CLUSTER_RESOURCE_NAME } as const]
    return ((values ?? []) as readonly string[]).map((value) => {
      // As in Kafka, a user resource is named by its principal.
      const text = type === 'user' && value !== WILDCARD ? toPrincipal(value) : value
      const isPrefix = text.endsWith(WILDCARD) && text !== WILDCARD
      return {
        type,
        pattern: isPrefix ? 'prefixed' : 'literal',
        name: isPrefix ? text.slice(0, -WILDCARD.length) : text,
      } as const
    })
  })
}

/** Parses a comma-separated list of ACL operations. Throws `InvalidArgumentError` for an unknown name. */
export function parseOperations(text: string): readonly AclOperation[] {
  const validNames: readonly string[] = ['all', ...OPERATIONS]
  return text.split(',').map((name) => {
    if (!validNames.includes(name))
      throw new InvalidArgumentError(
        `unknown operation '${name}'; expected one of: ${validNames.join(', ')}.`,
      )
    return name as Operation | 'all'
  })
}

const RESOURCE_HELP: Readonly<Record<string, string>> = {
  topic: 'topic name',
  group: 'consumer group ID',
  'transactional-id': 'transactional ID',
  'delegation-token': 'delegation token ID',
  user: 'user name (for delegation token permissions)',
  ...Object.fromEntries(SERVICE_RESOURCES.map(({ name, description }) => [name, description])),
}

/** Adds one option for each ACL resource type, such as `--topic`, and the `--http` option. */
export function withResourceOptions(command: CliCommand): CliCommand {
  const collect = (text: string, previous: readonly string[] = []) => [...previous, text]
  for (const type of RESOURCE_TYPES)
    if (type === 'cluster') command.option('--cluster', 'the cluster resource')
    else command.option(`--${type} <name>`, `${RESOURCE_HELP[type]}, PREFIX* or *; repeatable`, collect)
  return withHttpOption(command)
}

function withPermissionOptions(command: CliCommand): CliCommand {
  return withResourceOptions(command)
    .option(
      '--allow <operations>',
      'comma-separated operations to allow, such as read,write or all',
      parseOperations,
    )
    .option(
      '--deny <operations>',
      'comma-separated operations to deny; deny overrides allow',
      parseOperations,
    )
    .option('--host <address>', 'client IP address that the ACL applies to (default: any)')
}

/** Registers the `acl` command and its subcommands. */
export function addAclCommands(program: CliCommand): void {
  const group = program.command('acl').description('manage access control lists (ACLs)')
  withResourceOptions(group.command('list [principal]').alias('ls'))
    .description('list ACLs, optionally only those of a principal or those that apply to a resource')
    .option('--count <count>', 'maximum number of ACLs to show', parseCount, 1000)
    .localAction(aclList)
    .examples('millrace acl list alice', 'millrace acl list --topic orders')
  withPermissionOptions(group.command('add <principal>'))
    .description('add ACLs for a user (User:NAME) or a role (Role:NAME)')
    .localAction(aclAdd)
    .details(
      "Adds one ACL for each combination of operation and resource. A principal without a type is a user: alice means User:alice. The acl commands use the broker's HTTP API.",
      'Operations: read, write, create, delete, alter, describe, cluster-action, describe-configs, alter-configs, idempotent-write, create-tokens, describe-tokens, two-phase-commit, all.',
    )
    .examples(
      "millrace acl add User:alice --allow read,write --topic 'orders*'",
      'millrace acl add Role:reader --allow read --topic orders --group readers',
    )
  withPermissionOptions(group.command('remove <principal>').alias('rm'))
    .description('remove the ACLs of a user or a role: all of them, or those that match the options exactly')
    .localAction(aclRemove)
    .details('Without options, removes every ACL of the principal. Exits with code 3 if no ACL matches.')
    .examples('millrace acl remove User:alice --allow write --topic orders')
}
