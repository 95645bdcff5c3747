import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { BrokerHttpClient } from '../common/http/broker-http-client.ts'
import { countOption, fetchPages, type ListOptions } from '../common/http/fetch-pages.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { describeListed } from '../common/names/describe-listed.ts'

/**
 * Lists up to `count` roles whose names start with `prefix`.
 * @throws CliError if a request fails
 */
export function listRoles(http: BrokerHttpClient, count: number, prefix = '') {
  return fetchPages('roles', count, (page) =>
    http.GET('/v1/access/roles', { params: { query: { prefix, ...page } } }),
  )
}

/** Implements `role list`: lists roles and their members. */
async function roleList({ output, http }: HttpContext, { prefix, count }: ListOptions): Promise<void> {
  const { items, hasMore } = await listRoles(http, count, prefix)
  await output.list(items, {
    hasMore,
    empty: 'no roles',
    columns: [
      { title: 'ROLE', name: true, value: (role) => role.name },
      { title: 'MEMBERS', value: (role) => role.members.join(', ') || null },
    ],
  })
}

/** Registers the `role` command and its subcommands. */
export function addRoleCommands(program: CliCommand): void {
  const group = program.command('role').description('manage roles, which share ACLs between users')
  withHttpOption(group.command('list').alias('ls'))
    .description('list roles and their members')
    .option('--prefix <text>', 'show only roles whose names start with this prefix', '')
    .addOption(countOption('roles'))
    .httpAction(roleList)
    .examples('millrace role list')
  withHttpOption(group.command('describe <role>'))
    .description('show the members of a role')
    .httpAction(async ({ output, http }, name: string) => {
      const { items } = await listRoles(http, 1, name)
      await describeListed(
        output,
        `role ${name}`,
        items.find((role) => role.name === name),
      )
    })
    .examples('millrace role describe reader')
  for (const [verb, method, description] of [
    ['create', 'PUT', 'create roles'],
    ['delete', 'DELETE', 'delete roles and their ACLs'],
  ] as const) {
    withHttpOption(group.command(`${verb} <role...>`))
      .description(description)
      .httpAction(async ({ http, output }, roles: readonly string[]) => {
        for (const role of roles) {
          const request = ['/v1/access/roles/{role}', { params: { path: { role } } }] as const
          const { data } = await (method === 'PUT' ? http.PUT(...request) : http.DELETE(...request))
          await output.status(data, `${verb}d role ${role}`)
        }
      })
      .examples(`millrace role ${verb} reader`)
  }
  for (const [verb, method, description, message] of [
    ['grant', 'PUT', 'grant a role to users', 'now has role'],
    ['revoke', 'DELETE', 'revoke a role from users', 'no longer has role'],
  ] as const) {
    withHttpOption(group.command(`${verb} <role> <user...>`))
      .description(description)
      .httpAction(async ({ http, output }, role: string, users: readonly string[]) => {
        for (const user of users.map((name) => name.replace(/^User:/, ''))) {
          const request = [
            '/v1/access/roles/{role}/members/{user}',
            { params: { path: { role, user } } },
          ] as const
          const { data } = await (method === 'PUT' ? http.PUT(...request) : http.DELETE(...request))
          await output.status(data, `${user} ${message} ${role}`)
        }
      })
      .examples(`millrace role ${verb} reader alice bob`)
  }
}
