import type { Command } from 'commander'
import { BrokerHttp, type HttpOption, withHttpOption } from '../broker-http.ts'
import { rightOf } from '../counter-http.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { type Listed, listed } from '../listed.ts'
import { parseCount } from '../parse.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'

const PATH = '/v1/access/roles'

interface ListOptions extends HttpOption {
  readonly prefix: string
  readonly count: number
}

interface ShownRole {
  readonly name: string
  readonly members: readonly string[]
}

/** Lists up to `count` roles, whose names begin with `prefix`. Throws CliError. */
export function listRoles(http: BrokerHttp, count: number, prefix = ''): Promise<Listed<ShownRole>> {
  return listed<ShownRole>(http, PATH, 'roles', count, { prefix })
}

/** `role list`: roles and who has them. */
async function roleList(io: Io, json: boolean, { prefix, count, ...options }: ListOptions): Promise<number> {
  const { things: roles, hasMore } = await listRoles(new BrokerHttp(io, options), count, prefix)
  if (json) for (const role of roles) await io.out(`${JSON.stringify(role)}\n`)
  else if (roles.length === 0) io.note('no roles')
  else {
    const heading = [{ title: 'ROLE', name: true }, { title: 'MEMBERS' }]
    const rows = roles.map(({ name, members }) => [name, members.join(', ') || '-'])
    await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  }
  if (hasMore) io.note(`showing the first ${count} roles; use --count to show more`)
  return EXIT_OK
}

/** Makes a change at each of some paths below that of roles, and tells it. */
async function changeEach(
  io: Io,
  json: boolean,
  options: HttpOption,
  method: 'PUT' | 'DELETE',
  changes: readonly (readonly [path: readonly string[], note: string])[],
): Promise<number> {
  const http = new BrokerHttp(io, options)
  for (const [parts, note] of changes) {
    const path = [PATH, ...parts.map(encodeURIComponent)].join('/')
    const answer = rightOf(await http.askJson(method, path))
    if (json) await io.out(`${JSON.stringify(answer)}\n`)
    else io.note(note)
  }
  return EXIT_OK
}

/** The `role` group of commands. */
export function roleCommands(program: Command, wiring: Wiring): void {
  const group = program.command('role').description('manage roles, which share ACLs between users')
  const list = withHttpOption(group.command('list').alias('ls'))
    .description('list roles and their members')
    .option('--prefix <text>', 'show only roles whose names start with this prefix', '')
    .option('--count <count>', 'maximum number of roles to show', parseCount, 100)
    .action((options: ListOptions) => wiring.local(list, (io, json) => roleList(io, json, options)))
  wiring.example(list, 'millrace role list')
  for (const [word, method, description] of [
    ['create', 'PUT', 'create roles'],
    ['delete', 'DELETE', 'delete roles and their ACLs'],
  ] as const) {
    const command = withHttpOption(group.command(`${word} <role...>`))
      .description(description)
      .action((roles: readonly string[], options: HttpOption) =>
        wiring.local(command, (io, json) => {
          const changes = roles.map((role) => [[role], `${word}d role ${role}`] as const)
          return changeEach(io, json, options, method, changes)
        }),
      )
    wiring.example(command, `millrace role ${word} reader`)
  }
  for (const [word, method, description, note] of [
    ['grant', 'PUT', 'grant a role to users', 'now has role'],
    ['revoke', 'DELETE', 'revoke a role from users', 'no longer has role'],
  ] as const) {
    const command = withHttpOption(group.command(`${word} <role> <user...>`))
      .description(description)
      .action((role: string, users: readonly string[], options: HttpOption) =>
        wiring.local(command, (io, json) => {
          const names = users.map((user) => user.replace(/^User:/, ''))
          const changes = names.map((user) => [[role, 'members', user], `${user} ${note} ${role}`] as const)
          return changeEach(io, json, options, method, changes)
        }),
      )
    wiring.example(command, `millrace role ${word} reader alice bob`)
  }
}
