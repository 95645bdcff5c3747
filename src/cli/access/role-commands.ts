import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, bodyOrThrow, type HttpOption } from '../common/http/broker-http-client.ts'
import { fetchPages, type PagedItems } from '../common/http/fetch-pages.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { renderTable } from '../common/io/table.ts'
import { parseCount } from '../common/option-parsers.ts'

const PATH = '/v1/access/roles'

interface ListOptions extends HttpOption {
  readonly prefix: string
  readonly count: number
}

interface RoleResponse {
  readonly name: string
  readonly members: readonly string[]
}

/**
 * Lists up to `count` roles whose names start with `prefix`.
 * @throws CliError if a request fails
 */
export function listRoles(
  http: BrokerHttpClient,
  count: number,
  prefix = '',
): Promise<PagedItems<RoleResponse>> {
  return fetchPages<RoleResponse>(http, PATH, 'roles', count, { prefix })
}

/** Implements `role list`: lists roles and their members. */
async function roleList(
  { io, json }: CommandContext,
  { prefix, count, ...options }: ListOptions,
): Promise<number> {
  const { items: roles, hasMore } = await listRoles(new BrokerHttpClient(io, options), count, prefix)
  if (json) for (const role of roles) await io.out(`${JSON.stringify(role)}\n`)
  else if (roles.length === 0) io.log('no roles')
  else {
    const columns = [{ title: 'ROLE', name: true }, { title: 'MEMBERS' }]
    const rows = roles.map(({ name, members }) => [name, members.join(', ') || '-'])
    await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  }
  if (hasMore) io.log(`showing the first ${count} roles; use --count to show more`)
  return EXIT_OK
}

/** Sends one request for each path under the roles endpoint, and prints each result. */
async function applyRoleChanges(
  { io, json }: CommandContext,
  options: HttpOption,
  method: 'PUT' | 'DELETE',
  changes: readonly (readonly [path: readonly string[], message: string])[],
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  for (const [parts, message] of changes) {
    const path = [PATH, ...parts.map(encodeURIComponent)].join('/')
    const response = bodyOrThrow(await http.requestJson(method, path))
    if (json) await io.out(`${JSON.stringify(response)}\n`)
    else io.log(message)
  }
  return EXIT_OK
}

/** Registers the `role` command and its subcommands. */
export function addRoleCommands(program: CliCommand): void {
  const group = program.command('role').description('manage roles, which share ACLs between users')
  withHttpOption(group.command('list').alias('ls'))
    .description('list roles and their members')
    .option('--prefix <text>', 'show only roles whose names start with this prefix', '')
    .option('--count <count>', 'maximum number of roles to show', parseCount, 100)
    .localAction(roleList)
    .examples('millrace role list')
  for (const [verb, method, description] of [
    ['create', 'PUT', 'create roles'],
    ['delete', 'DELETE', 'delete roles and their ACLs'],
  ] as const) {
    withHttpOption(group.command(`${verb} <role...>`))
      .description(description)
      .localAction((context, roles: readonly string[], options: HttpOption) => {
        const changes = roles.map((role) => [[role], `${verb}d role ${role}`] as const)
        return applyRoleChanges(context, options, method, changes)
      })
      .examples(`millrace role ${verb} reader`)
  }
  for (const [verb, method, description, message] of [
    ['grant', 'PUT', 'grant a role to users', 'now has role'],
    ['revoke', 'DELETE', 'revoke a role from users', 'no longer has role'],
  ] as const) {
    withHttpOption(group.command(`${verb} <role> <user...>`))
      .description(description)
      .localAction((context, role: string, users: readonly string[], options: HttpOption) => {
        const names = users.map((user) => user.replace(/^User:/, ''))
        const changes = names.map((user) => [[role, 'members', user], `${user} ${message} ${role}`] as const)
        return applyRoleChanges(context, options, method, changes)
      })
      .examples(`millrace role ${verb} reader alice bob`)
  }
}
