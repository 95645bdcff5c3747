import { InvalidArgumentError } from 'commander'
import type { AccessDecision, AccessRule } from '../../../sdk/javascript/src/generated/paths.ts'
import { RESOURCE_TYPES, SERVICE_RESOURCES } from '../../extensions/service-topics-and-configs.ts'
import { CLUSTER_RESOURCE_NAME, OPERATIONS, type Operation } from '../../model/security/access-control.ts'
import type { AclOperation, ResourcePattern } from '../../security/acl/acl-binding.ts'
import { CliError, EXIT_NOT_FOUND, usageError } from '../common/cli-error.ts'
import type { CommandContext, HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { countOption, fetchPages } from '../common/http/fetch-pages.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { collectStrings } from '../common/option-parsers.ts'

const WILDCARD = '*'

/** Values of ACL resource options such as `--topic`, keyed by commander's camelCase option names. */
type ResourceOptions = { readonly [option: string]: unknown }

interface PermissionOptions extends ResourceOptions {
  readonly allow?: readonly AclOperation[]
  readonly deny?: readonly AclOperation[]
  readonly host?: string
}

/** Implements `acl list`: lists ACLs, optionally filtered by principal or resource. */
async function aclList(
  { output, http }: HttpContext,
  principal: string | undefined,
  options: ResourceOptions & { readonly count: number },
): Promise<void> {
  const subject = principal === undefined ? {} : { principal: toPrincipal(principal) }
  const patterns = parseResourcePatterns(options)
  const rules: AccessRule[] = []
  let hasMore = false
  for (const resource of patterns.length === 0 ? [{}] : patterns.map(resourceQuery)) {
    const result = await fetchPages('rules', options.count - rules.length, (page) =>
      http.GET('/v1/access/rules', { params: { query: { ...subject, ...resource, ...page } } }),
    )
    rules.push(...result.items)
    hasMore ||= result.hasMore
  }
  await output.list(rules, {
    hasMore,
    empty: 'no ACLs',
    columns: [
      { title: 'PRINCIPAL', name: true, value: (rule) => rule.principal },
      { title: 'PERMISSION', value: (rule) => rule.permission },
      { title: 'OPERATION', value: (rule) => rule.operation },
      { title: 'RESOURCE', value: (rule) => rule.type },
      { title: 'NAME', value: formatPattern },
      { title: 'HOST', value: (rule) => rule.host },
    ],
  })
}

/**
 * Builds the ACL query for a resource. A literal name also matches the prefixed and wildcard ACLs that apply
 * to it.
 */
function resourceQuery({ type, pattern, name }: ResourcePattern) {
  return { type, name, pattern: pattern === 'literal' && name !== WILDCARD ? 'match' : pattern } as const
}

/** Returns one entry for each operation in `--allow` and `--deny`. */
function parsePermissions({ allow = [], deny = [] }: PermissionOptions) {
  return [
    ...allow.map((operation) => ({ operation, permission: 'allow' }) as const),
    ...deny.map((operation) => ({ operation, permission: 'deny' }) as const),
  ]
}

/** Implements `acl add`: creates one ACL for each combination of operation and resource. */
async function aclAdd(context: HttpContext, principal: string, options: PermissionOptions): Promise<void> {
  const { http } = context
  const patterns = parseResourcePatterns(options)
  const permissions = parsePermissions(options)
  if (patterns.length === 0) throw usageError('specify a resource for the ACL, such as --topic NAME')
  if (permissions.length === 0)
    throw usageError('specify the operations with --allow or --deny, such as --allow read')
  const subject = { principal: toPrincipal(principal), host: options.host ?? WILDCARD }
  const rules = patterns.flatMap((pattern) =>
    permissions.map((entry) => ({ ...pattern, ...subject, ...entry })),
  )
  const { data } = await http.POST('/v1/access/rules', { body: { rules } })
  await printChange(context, 'added', data.rules)
}

/** Implements `acl remove`: deletes a principal's ACLs that match the options. */
async function aclRemove(context: HttpContext, principal: string, options: PermissionOptions): Promise<void> {
  const { http } = context
  const patterns = parseResourcePatterns(options)
  const permissions = parsePermissions(options)
  const subject = { principal: toPrincipal(principal), host: options.host }
  const removed: AccessRule[] = []
  for (const pattern of patterns.length === 0 ? [{}] : patterns)
    for (const entry of permissions.length === 0 ? [{}] : permissions) {
      const query = { ...subject, ...pattern, ...entry }
      removed.push(...(await http.DELETE('/v1/access/rules', { params: { query } })).data.rules)
    }
  if (removed.length === 0)
    throw new CliError(`no matching ACLs found for ${subject.principal}`, EXIT_NOT_FOUND)
  await printChange(context, 'removed', removed)
}

/** Implements `acl check`: shows whether a user may perform operations, and which ACL decides. */
async function aclCheck(
  { output, http }: HttpContext,
  user: string | undefined,
  options: ResourceOptions & { readonly operation?: readonly AclOperation[]; readonly host?: string },
): Promise<void> {
  const { operation: selected = ['all'], host } = options
  const resources = parseResourcePatterns(options)
  if (resources.length === 0 || resources.some(({ pattern }) => pattern === 'prefixed'))
    throw usageError('specify a resource by its exact name, such as --topic orders')
  if (user?.startsWith('Role:')) throw usageError(`${user} sends no requests: check a user that has the role`)
  const operations = OPERATIONS.filter((each) => selected.includes(each) || selected.includes('all'))
  const subject = { ...(user !== undefined && { user: user.replace(/^User:/, '') }), ...(host && { host }) }
  const rows = []
  for (const { type, name } of resources) {
    const checks = operations.map((operation) => ({ operation, type, name }))
    const { data } = await http.POST('/v1/access/checks', { body: { ...subject, checks } })
    rows.push(...data.results.map((result, index) => ({ ...checks[index]!, ...result })))
  }
  await output.list(rows, {
    empty: 'no operations',
    columns: [
      { title: 'OPERATION', name: true, value: (row) => row.operation },
      { title: 'RESOURCE', value: (row) => `${row.type} ${row.name}` },
      { title: 'RESULT', value: formatDecision },
      {
        title: 'REASON',
        value: ({ rule, reason = '-' }) =>
          rule ? `${rule.principal} ${rule.permission} ${rule.operation} ${formatPattern(rule)}` : reason,
      },
    ],
  })
}

function formatDecision({ allowed, denied_keys: keys }: AccessDecision): string {
  if (!allowed) return 'denied'
  return keys ? `allowed, but denied by the scope of API key ${keys.join(', ')}` : 'allowed'
}

/** Formats a resource name as it is written on the command line, with a trailing * for a prefix. */
export function formatPattern({ name, pattern }: { name: string; pattern?: string }): string {
  return pattern === 'prefixed' ? name + WILDCARD : name
}

async function printChange(context: CommandContext, verb: string, rules: AccessRule[]): Promise<void> {
  const { io, json, output } = context
  if (json) for (const rule of rules) await output.json(rule)
  else io.log(`${verb} ${formatCount(rules.length, 'ACL')}`)
}

/** Adds the default `User:` prefix to a principal that has no type. */
function toPrincipal(text: string): string {
  return text.includes(':') ? text : `User:${text}`
}

/**
 * Converts options such as `--topic` to ACL resource patterns. A name that ends in `*` becomes a prefixed
 * pattern.
 */
export function parseResourcePatterns(options: ResourceOptions): readonly ResourcePattern[] {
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

/**
 * Parses a comma-separated list of ACL operations. Throws `InvalidArgumentError` for an unknown name, and for a
 * repeated flag, which would silently replace the `previous` operations.
 */
export function parseOperations(text: string, previous?: readonly AclOperation[]): readonly AclOperation[] {
  if (previous)
    throw new InvalidArgumentError(
      'pass this flag once, with commas; it applies to all resources of the command.',
    )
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
export function withResourceOptions(command: CliCommand, patternHelp = ', PREFIX* or *'): CliCommand {
  for (const type of RESOURCE_TYPES)
    if (type === 'cluster') command.option('--cluster', 'the cluster resource')
    else
      command.option(`--${type} <name>`, `${RESOURCE_HELP[type]}${patternHelp}; repeatable`, collectStrings)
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
    .addOption(countOption('ACLs'))
    .httpAction(aclList)
    .examples('millrace acl list alice', 'millrace acl list --topic orders')
  withResourceOptions(group.command('check [user]'), '')
    .description('show whether a user (default: you) may access a resource, and which ACL decides')
    .option('--operation <operations>', 'comma-separated operations to check (default: all)', parseOperations)
    .option('--host <address>', 'IP address of the client (default: yours)')
    .httpAction(aclCheck)
    .examples('millrace acl check alice --operation read,write --topic orders')
  withPermissionOptions(group.command('add <principal>'))
    .description('add ACLs for a user (User:NAME) or a role (Role:NAME)')
    .httpAction(aclAdd)
    .details(
      "Adds one ACL for each combination of operation and resource. A principal without a type is a user: alice means User:alice. The acl commands use the broker's HTTP API.",
      'Operations: read, write, create, delete, alter, describe, cluster-action, describe-configs, alter-configs, idempotent-write, create-tokens, describe-tokens, two-phase-commit, all.',
    )
    .examples(
      "millrace acl add User:alice --allow read,write --topic 'orders*'",
      'millrace acl add Role:reader --allow read --topic orders --group readers',
    )
  withPermissionOptions(group.command('remove <principal>').aliases(['rm', 'delete']))
    .description('remove the ACLs of a user or a role: all of them, or those that match the options exactly')
    .httpAction(aclRemove)
    .details('Without options, removes every ACL of the principal. Exits with code 3 if no ACL matches.')
    .examples('millrace acl remove User:alice --allow write --topic orders')
}
