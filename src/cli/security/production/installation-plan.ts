import { isAbsolute, join, resolve } from 'node:path'
import { tryOrNull } from '../../../base/errors.ts'
import { CliError, usageError } from '../../common/cli-error.ts'
import type { SecretFiles } from '../secret-files.ts'
import type { BrokerAddresses } from '../secure-broker-config.ts'

/** The file in which `security init` remembers a production installation. */
export const PLAN_FILE_NAME = 'installation.json'
/** Directories that a reboot empties, that the sandbox of the backup service hides, or that belong to the system. */
const UNSUITABLE_REPOSITORY =
  /^(\/[^/]*|\/var\/lib|\/(home|root|run|tmp|dev|proc|sys|etc|usr|boot|var\/tmp|var\/lib\/millrace)(\/.*)?)$/

/** The options of `security init` that describe a production installation. */
export interface ProductionOptions {
  readonly production?: readonly string[]
  readonly host?: readonly string[]
  readonly backup?: string
  readonly outbox?: string
  readonly compose?: string
}

/** The hosts and services of a production installation. */
export interface InstallationPlan {
  /** A random ID, by which a host recognizes the install script of another installation. */
  readonly id: string
  /** The host of each broker. The first has node ID 1. */
  readonly hosts: readonly string[]
  /** Additional names in every broker's certificate. */
  readonly aliases: readonly string[]
  /** The backup repository: an S3 URL, or an absolute path on the first host. */
  readonly repository: string
  /** The PostgreSQL URL of the outbox, or null if no relay runs. */
  readonly databaseUrl: string | null
  /** The image that Docker Compose runs, or null for systemd. */
  readonly image: string | null
}

/** The content of `installation.json`: the plan of the last run, and what that run has generated. */
export interface StoredPlan extends InstallationPlan {
  /** Increases whenever a generated file changes, so that a host can reject an outdated script. */
  readonly revision: number
  /** The users that have a password file. */
  readonly users: readonly string[]
  /** The users that the cluster creates at its first start. The operator must create the others. */
  readonly initialUsers: readonly string[]
  /** The addresses and the directory in the admin's client files. */
  readonly addresses: readonly BrokerAddresses[]
  readonly directory: string
}

/**
 * Returns the plan of the previous run, or null if there was none.
 * @throws CliError if the file is corrupt
 */
export function readPlan(files: SecretFiles): StoredPlan | null {
  const text = files.read(PLAN_FILE_NAME)
  if (text === null) return null
  const plan = tryOrNull(() => JSON.parse(text) as StoredPlan)
  if (
    plan !== null &&
    [plan.hosts, plan.aliases, plan.users, plan.initialUsers, plan.addresses].every(Array.isArray)
  )
    return plan
  throw new CliError(`${join(files.directory, PLAN_FILE_NAME)} is not valid; restore it from a copy`)
}

/**
 * Returns the plan that results from applying `options` to the previous one. An omitted option keeps its value.
 * @throws CliError if the result is invalid, or if existing hosts cannot change to it
 */
export function planInstallation(
  previous: InstallationPlan | null,
  options: ProductionOptions,
  newId: string,
): InstallationPlan {
  const hosts = options.production ?? previous!.hosts
  const repository = options.backup ?? previous?.repository
  const databaseUrl = options.outbox === 'none' ? null : (options.outbox ?? previous?.databaseUrl ?? null)
  const image = options.compose ?? previous?.image ?? null
  if (hosts.length === 2)
    throw usageError(
      'two brokers are less available than one, because every write needs both; pass one host or three',
    )
  // A single host can be any survivor, onto which the operator restores a backup.
  for (const [index, host] of (previous?.hosts ?? []).entries())
    if (hosts.length > 1 && hosts.includes(host) && hosts[index] !== host)
      throw usageError(`${host} is broker ${index + 1}, so it must stay at that position in --production`)
  if (repository === undefined)
    throw usageError('--production needs --backup, with s3://BUCKET/PREFIX or a directory on the first host')
  if (databaseUrl !== null && !/^postgres(ql)?:\/\/[^\s']+$/.test(databaseUrl))
    throw usageError(
      "invalid --outbox: pass a postgres:// URL in which spaces and ' are percent-encoded, or none",
    )
  if (image !== null && !/^\w[\w.:/@-]*$/.test(image))
    throw usageError(`invalid --compose '${image}': pass the name of an image, such as millrace:0.1.0`)
  if (previous?.image === null && image !== null)
    throw usageError('cannot use --compose: this installation runs under systemd')
  const aliases = [...new Set([...(previous?.aliases ?? []), ...(options.host ?? [])])]
  return {
    id: previous?.id ?? newId,
    hosts,
    aliases,
    repository: parseRepository(repository),
    databaseUrl,
    image,
  }
}

/** Validates a backup repository. It must need no escaping in a unit or in a Compose file. */
function parseRepository(text: string): string {
  if (/^s3:\/\/[^\s'/][^\s']*$/.test(text)) return text
  if (!isAbsolute(text) || !/^[\w./-]+$/.test(text))
    throw usageError(
      `invalid --backup '${text}': pass s3://BUCKET/PREFIX, or an absolute path of letters, digits and . _ -`,
    )
  const path = resolve(text)
  if (UNSUITABLE_REPOSITORY.test(path))
    throw usageError(
      `cannot keep backups in ${path}: use a directory of their own, such as /mnt/backups/millrace`,
    )
  return path
}
