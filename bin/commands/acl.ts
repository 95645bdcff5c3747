import { type Command, InvalidArgumentError } from 'commander'
import {
  CLUSTER_NAME,
  OPERATIONS,
  type Operation,
  RESOURCE_TYPES,
  type ResourceType,
} from '../../src/base/access.ts'
import type { AccessRule, PatternType, RuleOperation } from '../../src/security/rules/access-rule.ts'
import { BrokerHttp, type HttpOption, withHttpOption } from '../broker-http.ts'
import { rightOf } from '../counter-http.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { listed } from '../listed.ts'
import { parseCount } from '../parse.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'

export const RULES_PATH = '/v1/access/rules'
const ALL = '*'

interface Pattern {
  readonly type: ResourceType
  readonly pattern: PatternType
  readonly name: string
}

/** The resources that are named: `--topic` and the like, which commander calls by their names in camel case. */
type ResourceOptions = { readonly [option: string]: unknown }

interface TermsOptions {
  readonly allow?: readonly RuleOperation[]
  readonly deny?: readonly RuleOperation[]
  readonly host?: string
}

/** `acl list`: the rules of somebody, or those that hold for a resource. */
async function aclList(
  io: Io,
  json: boolean,
  principal: string | undefined,
  { count, ...options }: HttpOption & ResourceOptions & { readonly count: number },
): Promise<number> {
  const http = new BrokerHttp(io, options)
  const who = principal === undefined ? {} : { principal: principalOf(principal) }
  const patterns = patternsOf(options)
  const queries = patterns.length === 0 ? [who] : patterns.map((one) => ({ ...who, ...shownQuery(one) }))
  const rules: AccessRule[] = []
  let hasMore = false
  for (const query of queries) {
    const found = await listed<AccessRule>(http, RULES_PATH, 'rules', count - rules.length, query)
    rules.push(...found.things)
    hasMore ||= found.hasMore
  }
  await show(io, json, rules)
  if (hasMore) io.note(`showing the first ${count} ACLs; use --count to show more`)
  return EXIT_OK
}

/** The query for rules about a resource: for a whole name those that hold for it, wider ones too. */
function shownQuery({ type, pattern, name }: Pattern): Readonly<Record<string, string>> {
  return { type, name, pattern: pattern === 'literal' && name !== ALL ? 'match' : pattern }
}

async function show(io: Io, json: boolean, rules: readonly AccessRule[]): Promise<void> {
  if (json) for (const rule of rules) await io.out(`${JSON.stringify(rule)}\n`)
  else if (rules.length === 0) io.note('no ACLs')
  else {
    const heading = ['PRINCIPAL', 'PERMISSION', 'OPERATION', 'RESOURCE', 'NAME', 'HOST'].map((title) => ({
      title,
      name: title === 'PRINCIPAL',
    }))
    const rows = rules.map(({ principal, permission, operation, type, pattern, name, host }) => [
      ...[principal, permission, operation, type],
      ...[pattern === 'prefixed' ? `${name}${ALL}` : name, host],
    ])
    await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  }
}

/** `acl add`: rules for somebody, one for each operation and resource. */
async function aclAdd(
  io: Io,
  json: boolean,
  principal: string,
  { allow = [], deny = [], host = ALL, ...options }: HttpOption & ResourceOptions & TermsOptions,
): Promise<number> {
  const patterns = patternsOf(options)
  if (patterns.length === 0)
    throw new CliError('specify a resource for the ACL, such as --topic NAME', EXIT_USAGE)
  if (allow.length + deny.length === 0)
    throw new CliError('specify the operations with --allow or --deny, such as --allow read', EXIT_USAGE)
  const terms = [
    ...allow.map((operation) => ({ operation, permission: 'allow' })),
    ...deny.map((operation) => ({ operation, permission: 'deny' })),
  ]
  const who = { principal: principalOf(principal), host }
  const rules = patterns.flatMap((pattern) => terms.map((one) => ({ ...pattern, ...who, ...one })))
  const answer = rightOf(await new BrokerHttp(io, options).askJson('POST', RULES_PATH, { rules }))
  return told(io, json, 'added', (answer as { readonly rules: readonly AccessRule[] }).rules)
}

/** `acl remove`: the rules of somebody, or some of them. */
async function aclRemove(
  io: Io,
  json: boolean,
  principal: string,
  { allow, deny, host, ...options }: HttpOption & ResourceOptions & TermsOptions,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  const patterns = patternsOf(options)
  const terms = [
    ...(allow ?? []).map((operation) => ({ operation, permission: 'allow' })),
    ...(deny ?? []).map((operation) => ({ operation, permission: 'deny' })),
  ]
  const who = { principal: principalOf(principal), ...(host === undefined ? {} : { host }) }
  const removed: AccessRule[] = []
  for (const pattern of patterns.length === 0 ? [{}] : patterns)
    for (const one of terms.length === 0 ? [{}] : terms) {
      const query = new URLSearchParams({ ...who, ...pattern, ...one })
      const answer = rightOf(await http.askJson('DELETE', `${RULES_PATH}?${query}`))
      removed.push(...(answer as { readonly rules: readonly AccessRule[] }).rules)
    }
  if (removed.length === 0) throw new CliError(`no matching ACLs found for ${who.principal}`, EXIT_NOT_FOUND)
  return told(io, json, 'removed', removed)
}

async function told(io: Io, json: boolean, deed: string, rules: readonly AccessRule[]): Promise<number> {
  if (json) await show(io, json, rules)
  else io.note(`${deed} ${rules.length} ${rules.length === 1 ? 'ACL' : 'ACLs'}`)
  return EXIT_OK
}

/** A principal; a name without a type is a user's. */
function principalOf(text: string): string {
  return text.includes(':') ? text : `User:${text}`
}

export function patternsOf(options: ResourceOptions): readonly Pattern[] {
  return RESOURCE_TYPES.flatMap((type) => {
    const given = options[type.replace(/-./g, (part) => part.slice(1).toUpperCase())]
    if (given === true) return [{ type, pattern: 'literal', name: CLUSTER_NAME } as const]
    return ((given ?? []) as readonly string[]).map((named) => {
      // Users are resources by their principals, as in Kafka.
      const text = type === 'user' && named !== ALL ? principalOf(named) : named
      const isPrefix = text.endsWith(ALL) && text !== ALL
      return {
        type,
        pattern: isPrefix ? 'prefixed' : 'literal',
        name: isPrefix ? text.slice(0, -ALL.length) : text,
      } as const
    })
  })
}

export function parseOperations(text: string): readonly RuleOperation[] {
  const known: readonly string[] = ['all', ...OPERATIONS]
  return text.split(',').map((name) => {
    if (!known.includes(name))
      throw new InvalidArgumentError(`unknown operation '${name}'; expected one of: ${known.join(', ')}.`)
    return name as Operation | 'all'
  })
}

const RESOURCE_HELP: Readonly<Record<Exclude<ResourceType, 'cluster'>, string>> = {
  topic: 'topic name',
  group: 'consumer group ID',
  'transactional-id': 'transactional ID',
  'delegation-token': 'delegation token ID',
  user: 'user name (for delegation token permissions)',
  limit: 'rate limit domain',
  counter: 'counter namespace',
  schedule: 'schedule name',
  webhook: 'webhook name',
  lock: 'lock name',
}

export function withResources(command: Command): Command {
  const collect = (text: string, before: readonly string[] = []) => [...before, text]
  for (const type of RESOURCE_TYPES)
    if (type === 'cluster') command.option('--cluster', 'the cluster resource')
    else command.option(`--${type} <name>`, `${RESOURCE_HELP[type]}, PREFIX* or *; repeatable`, collect)
  return withHttpOption(command)
}

function withTerms(command: Command): Command {
  return withResources(command)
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

/** The `acl` group of commands. */
export function aclCommands(program: Command, wiring: Wiring): void {
  const group = program.command('acl').description('manage access control lists (ACLs)')
  const list = withResources(group.command('list [principal]').alias('ls'))
    .description('list ACLs, optionally only those of a principal or those that apply to a resource')
    .option('--count <count>', 'maximum number of ACLs to show', parseCount, 1000)
    .action((principal: string | undefined, options: HttpOption & { readonly count: number }) =>
      wiring.local(list, (io, json) => aclList(io, json, principal, { ...options })),
    )
  wiring.example(list, 'millrace acl list alice', 'millrace acl list --topic orders')
  const add = withTerms(group.command('add <principal>'))
    .description('add ACLs for a user (User:NAME) or a role (Role:NAME)')
    .action((principal: string, options: HttpOption & TermsOptions) =>
      wiring.local(add, (io, json) => aclAdd(io, json, principal, { ...options })),
    )
  wiring.details(
    add,
    "Adds one ACL for each combination of operation and resource. A principal without a type is a user: alice means User:alice. The acl commands use the broker's HTTP API.",
    'Operations: read, write, create, delete, alter, describe, cluster-action, describe-configs, alter-configs, idempotent-write, create-tokens, describe-tokens, two-phase-commit, all.',
  )
  wiring.example(
    add,
    "millrace acl add User:alice --allow read,write --topic 'orders*'",
    'millrace acl add Role:reader --allow read --topic orders --group readers',
  )
  const remove = withTerms(group.command('remove <principal>').alias('rm'))
    .description('remove the ACLs of a user or a role: all of them, or those that match the options exactly')
    .action((principal: string, options: HttpOption & TermsOptions) =>
      wiring.local(remove, (io, json) => aclRemove(io, json, principal, { ...options })),
    )
  wiring.details(
    remove,
    'Without options, removes every ACL of the principal. Exits with code 3 if no ACL matches.',
  )
  wiring.example(remove, 'millrace acl remove User:alice --allow write --topic orders')
}
