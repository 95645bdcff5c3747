import { type AclBinding, aclIdOf } from '../../security/acl/acl-binding.ts'
import { principalOfUser, WILDCARD_PRINCIPAL } from '../../security/acl/pattern-acls.ts'
import { PRESET_NAMES, PRESETS, type PresetName, presetAcls } from '../../security/acl/presets.ts'
import { CliError, usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { BrokerHttpClient } from '../common/http/broker-http-client.ts'
import { nullIfNotFound } from '../common/http/broker-http-error.ts'
import { fetchPages } from '../common/http/fetch-pages.ts'
import { SAFE_USER_NAME } from '../security/user-config-files.ts'

/** A prefix cannot start with `_`, so it never selects internal topics. */
const PREFIX = /^[A-Za-z0-9][\w.-]*$/

/** Names that all teams have by default. */
const DEFAULT_NAMES = ['webhook-events', 'default', 'resp', 'celery.', 'celery-']
/** The starts of the names of all teams' outboxes, portal endpoints and delay topics. */
const SHARED_STARTS = ['outbox-', 'ep_', 'delay.']

export interface PresetOptions {
  readonly preset?: PresetName
  readonly prefix?: string
}

/** Adds `--preset` and `--prefix`, and describes each preset in the help. */
export function withPresetOptions(command: CliCommand, names = PRESET_NAMES): CliCommand {
  return command
    .choiceOption('--preset <name>', 'grant a set of permissions, and print environment variables', names)
    .option('--prefix <text>', 'limit the preset to names that start with this text, such as shop-')
    .details(...names.map((name) => `Preset ${name}: ${PRESETS[name].description}.`))
}

/**
 * Returns the ACLs that `--preset` and `--prefix` select, or null without a preset.
 * @throws CliError if the options or the user name are invalid
 */
export function parsePreset(user: string, { preset, prefix }: PresetOptions): readonly AclBinding[] | null {
  if (preset === undefined && prefix !== undefined) throw usageError('--prefix requires --preset')
  if (preset === undefined) return null
  if (prefix !== undefined && !PRESETS[preset].acceptsPrefix)
    throw usageError(`the preset ${preset} applies to the whole cluster: omit --prefix`)
  // An unset shell variable gives an empty prefix, which must not mean all names.
  if (prefix !== undefined && !PREFIX.test(prefix))
    throw usageError(
      `invalid prefix '${prefix}': start with a letter or digit, and use only letters, digits and . _ -`,
    )
  const shared = prefix && findSharedName(prefix)
  if (shared)
    throw usageError(
      `invalid prefix '${prefix}': it covers other teams' names that start with ${shared}; choose another, such as shop-`,
    )
  if (!SAFE_USER_NAME.test(user) || user === 'ANONYMOUS')
    throw usageError(`invalid user name '${user}': use only letters, digits and . _ - + @, but not ANONYMOUS`)
  return presetAcls(preset, user, prefix)
}

/** Returns the start of names that `prefix` covers although they belong to other teams, if there are any. */
function findSharedName(prefix: string): string | undefined {
  return (
    [...DEFAULT_NAMES, ...SHARED_STARTS].find((name) => name.startsWith(prefix)) ??
    SHARED_STARTS.find((start) => prefix.startsWith(start))
  )
}

/**
 * Creates a user that has exactly `acls`, and then calls `handOver`, which prints the credentials. If a step fails,
 * the user is deleted. Its ACLs can remain, but do not block the same command.
 * @throws CliError if the user exists, would have other permissions, or a request fails
 */
export async function createPresetUser(
  { io, http }: HttpContext,
  { user, password, acls }: { user: string; password: string; acls: readonly AclBinding[] },
  handOver: () => Promise<void>,
): Promise<void> {
  const path = { params: { path: { user } } }
  const { mechanisms, roles } = (await http.GET('/v1/users/{user}', path)).data
  if (mechanisms.length > 0)
    throw new CliError(`user ${user} already exists, and a preset needs a new user; choose another name`)
  const conflict = await findOtherPermissions(http, user, roles, acls)
  if (conflict !== null) throw new CliError(`cannot limit user ${user} to the preset: ${conflict}`)
  if ((await aclsOf(http, WILDCARD_PRINCIPAL)).some(({ permission }) => permission === 'allow'))
    io.log(`warning: the ACLs of ${WILDCARD_PRINCIPAL} also apply to user ${user}`)
  await http.POST('/v1/access/rules', { body: { rules: [...acls] } })
  try {
    await http.POST('/v1/users', { body: { name: user, password } })
    await handOver()
  } catch (error) {
    // After a timeout, the user can exist although its creation failed.
    await http
      .DELETE('/v1/users/{user}', path)
      .catch(nullIfNotFound)
      .catch(() => io.log(`user ${user} may exist; before you try again, run: millrace user delete ${user}`))
    throw error
  }
}

/** Returns why a new user would have other permissions than `acls`, and the fix. Returns null if it would not. */
async function findOtherPermissions(
  http: BrokerHttpClient,
  user: string,
  [role]: readonly string[],
  acls: readonly AclBinding[],
): Promise<string | null> {
  const principal = principalOfUser(user)
  const ids = new Set(acls.map(aclIdOf))
  if ((await aclsOf(http, principal)).some((acl) => !ids.has(aclIdOf(acl))))
    return `the name has other ACLs; to remove them: millrace acl remove ${principal}`
  if (role !== undefined) return `the name has a role; to remove it: millrace role revoke ${role} ${user}`
  // No ACL is likely to name this resource, so the result shows whether the user needs ACLs at all.
  const checks = [{ operation: 'describe', type: 'delegation-token', name: principal } as const]
  const [{ allowed, reason } = {}] = (await http.POST('/v1/access/checks', { body: { user, checks } })).data
    .results
  if (reason === 'super-user') return 'the name is in super.users; choose another name'
  return allowed && reason === 'default' ? 'the broker has allow.everyone.if.no.acl.found=true' : null
}

async function aclsOf(http: BrokerHttpClient, principal: string): Promise<readonly AclBinding[]> {
  const { items } = await fetchPages('rules', Number.POSITIVE_INFINITY, (page) =>
    http.GET('/v1/access/rules', { params: { query: { principal, ...page } } }),
  )
  return items
}
