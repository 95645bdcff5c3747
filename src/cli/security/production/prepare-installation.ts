import { rmSync } from 'node:fs'
import { join, relative } from 'node:path'
import { isLoopback } from '../../../broker/options/host-and-port.ts'
import { parseProperties } from '../../../broker/options/properties.ts'
import { formatKeyFile, SECRETS_KEY_BYTES, SECRETS_KEY_NAME } from '../../../model/security/keyring.ts'
import { CliError, usageError } from '../../common/cli-error.ts'
import type { Io } from '../../common/io/io.ts'
import { shellQuote } from '../../common/shell-quote.ts'
import { buildBrokerOptions, resolveStartupSettings } from '../../start/startup-settings.ts'
import { readAdminPassword, writeAdminFiles } from '../admin-files.ts'
import { ensureBrokerCertificate } from '../broker-certificates.ts'
import { randomPassword } from '../password-input.ts'
import type { SecretFiles } from '../secret-files.ts'
import {
  ADMIN_USER,
  advertisedAddresses,
  deriveBrokerProperties,
  encodeBootstrapUsers,
  HOST_PLACEHOLDER,
  isForOneMachine,
  renderBrokerProperties,
  withSettings,
} from '../secure-broker-config.ts'
import { HOST_CONFIG_DIRECTORY, readDeployFile, renderGeneratedFiles, scriptName } from './generated-files.ts'
import {
  type InstallationPlan,
  PLAN_FILE_NAME,
  type ProductionOptions,
  planInstallation,
  readPlan,
  type StoredPlan,
} from './installation-plan.ts'

const BACKUP_KEY_BYTES = 32
const INSTALLATION_ID_BYTES = 6

const PRODUCTION_SETTINGS = `
# Use a subdirectory: the root of a volume may contain other files and belong to another user.
log.dirs=/var/lib/millrace/data
# Reject acks=all writes to a partition that has fewer than two in-sync replicas. A single replica is exempt.
min.insync.replicas=2
# Do not create a topic when a client mistypes a name.
auto.create.topics.enable=false
# Move a share of the partitions to each broker that joins.
auto.replica.rebalance.enable=true

# Add your own settings here. They apply to every broker, and ${HOST_PLACEHOLDER} above stands for its host name.
`

const BACKUP_ENVIRONMENT = `# Environment variables of the backup service. Put each value in single quotes.
# Options of 'millrace backup schedule':
BACKUP_OPTIONS='--every 10s'
# Credentials for S3, unless the hosts have an instance role:
#AWS_ACCESS_KEY_ID=''
#AWS_SECRET_ACCESS_KEY=''
#AWS_REGION=''
`

const PROMETHEUS_CONFIG = `global:
  scrape_interval: 15s
scrape_configs:
  - job_name: millrace
    scheme: https
    tls_config: { ca_file: ca.pem }
    basic_auth: { username: metrics, password_file: metrics.password }
    file_sd_configs: [{ files: [targets.json] }]
rule_files: [prometheus-alerts.yml]
`

/**
 * Creates or updates a production installation in `files`. Returns the next steps for the operator.
 * @throws CliError if an option or a setting is invalid, or if a secret of an earlier run is missing
 */
export async function prepareInstallation(
  io: Io,
  files: SecretFiles,
  options: ProductionOptions,
): Promise<readonly string[]> {
  const previous = readPlan(files)
  const newId = io.environment.randomBytes(INSTALLATION_ID_BYTES).toString('hex')
  const plan = planInstallation(previous, options, newId)
  checkSources(files, previous)
  // An admin from an earlier run can mean that the cluster has users, and therefore ignores the initial ones.
  const existingPassword = readAdminPassword(files)
  const adminPassword = existingPassword ?? (previous === null ? randomPassword(io) : null)
  const users = ['backup', 'metrics', ...(plan.databaseUrl === null ? [] : ['relay'])]
  for (const [index, host] of plan.hosts.entries()) {
    const hosts = [host, ...plan.aliases]
    await ensureBrokerCertificate(io, files, { nodeId: index + 1, hosts }, hosts, 'renew')
  }
  for (const user of users) files.createIfMissing(`${user}.password`, `${randomPassword(io)}\n`)
  if (previous === null) await createSources(io, files, plan, adminPassword!, users)
  const configs = renderHostConfigs(files, plan)
  const addresses = configs.map((text) => advertisedAddresses(parseProperties(text)))
  if (adminPassword !== null) writeAdminFiles(io, files, adminPassword, previous, addresses)
  files.createIfMissing('prometheus/prometheus.yml', PROMETHEUS_CONFIG)
  files.createIfMissing(
    'prometheus/prometheus-alerts.yml',
    readDeployFile('helm/millrace/prometheus-alerts.yml'),
  )
  const stored: StoredPlan = {
    ...plan,
    revision: previous?.revision ?? 0,
    users: [...new Set([...(previous?.users ?? []), ...users])],
    initialUsers: previous?.initialUsers ?? (existingPassword === null ? users : []),
    addresses,
    directory: files.directory,
  }
  writeRevision(files, stored, configs)
  for (let nodeId = plan.hosts.length + 1; nodeId <= (previous?.hosts.length ?? 0); nodeId++)
    rmSync(join(files.directory, scriptName(nodeId)), { force: true })
  return nextSteps(stored, users, previous)
}

/** Writes the plan and the files that are derived from it, with the next revision if any of those changes. */
function writeRevision(files: SecretFiles, plan: StoredPlan, configs: readonly string[]): void {
  const render = (revised: StoredPlan) => [
    ...renderGeneratedFiles(revised, configs, (name) => readSource(files, name)),
  ]
  const isUnchanged = render(plan).every(([name, text]) => files.read(name) === text)
  const revised = isUnchanged ? plan : { ...plan, revision: plan.revision + 1 }
  files.update(PLAN_FILE_NAME, `${JSON.stringify(revised, null, 2)}\n`)
  for (const [name, text] of render(revised)) files.update(name, text)
}

/** Throws CliError if generating the missing files could replace a secret or a setting that hosts are using. */
function checkSources(files: SecretFiles, previous: StoredPlan | null): void {
  if (previous !== null) {
    const passwords = previous.users.map((user) => `${user}.password`)
    for (const name of ['broker.properties', SECRETS_KEY_NAME, 'backup.key', 'backup.env', ...passwords])
      readSource(files, name)
    // A new CA would not match the certificates that remain.
    if (files.names().some((name) => /^broker(-\d+)?\.pem$/.test(name))) readSource(files, 'ca.pem')
    return
  }
  const configs = files.names().filter((name) => /^broker(-\d+)?\.properties$/.test(name))
  if (configs.length > 0)
    throw usageError(
      `${files.directory} has ${configs.join(', ')} but no ${PLAN_FILE_NAME}; pass another --dir, or move these files away to reuse the certificates, the admin password and the secrets key`,
    )
}

function readSource(files: SecretFiles, name: string): string {
  const text = files.read(name)
  if (text?.trim()) return text
  throw new CliError(
    `${join(files.directory, name)} is missing or empty; restore it from your copy of the directory`,
  )
}

/** Creates the keys and settings of a new installation. Each user gets the permission preset of the same name. */
async function createSources(
  io: Io,
  files: SecretFiles,
  { hosts }: InstallationPlan,
  adminPassword: string,
  users: readonly string[],
): Promise<void> {
  const { environment } = io
  files.createIfMissing(SECRETS_KEY_NAME, formatKeyFile([environment.randomBytes(SECRETS_KEY_BYTES)]))
  files.createIfMissing('backup.key', `${environment.randomBytes(BACKUP_KEY_BYTES).toString('base64')}\n`)
  files.createIfMissing('backup.env', BACKUP_ENVIRONMENT)
  const passwords = new Map([[ADMIN_USER, adminPassword]])
  for (const user of users) passwords.set(user, readSource(files, `${user}.password`).trim())
  const bootstrapUsers = await encodeBootstrapUsers(passwords, environment)
  const secure = renderBrokerProperties({
    directory: HOST_CONFIG_DIRECTORY,
    hosts: [isLoopback(hosts[0]!) ? hosts[0]! : HOST_PLACEHOLDER],
    bootstrapUsers,
  })
  const presets = `security.bootstrap.presets=${users.map((user) => `${user}:${user}`).join(',')}\n`
  files.createIfMissing('broker.properties', secure + presets + PRODUCTION_SETTINGS)
}

/**
 * Returns each host's config file: `broker.properties` with the host's identity and the list of peers, followed by
 * `broker-N.properties` if the operator has created it.
 * @throws CliError if a setting is invalid or unknown, so that a mistake stops no running broker
 */
function renderHostConfigs(files: SecretFiles, { hosts }: InstallationPlan): readonly string[] {
  const settings = resolveStartupSettings({ config: join(files.directory, 'broker.properties') })
  buildBrokerOptions(settings)
  for (const [name, value] of settings.values)
    if (isForOneMachine(name, value))
      throw usageError(
        `${settings.locations.get(name)}: ${name} fits only one host; set it in that broker's own file, such as broker-1.properties`,
      )
  const configs = hosts.map((host, index) => {
    const derived = deriveBrokerProperties(readSource(files, 'broker.properties'), {
      nodeId: index + 1,
      hosts: [host],
    })
    return derived + (files.read(`broker-${index + 1}.properties`) ?? '')
  })
  const peers = configs.map((text) => parseProperties(text).get('peer.advertised.listener')).join(',')
  const seeds = new Map([
    ['peer.join', null],
    ['peer.initial.brokers', peers],
  ])
  const results = configs.map((text) => withSettings(text, seeds))
  for (const text of results) buildBrokerOptions({ values: parseProperties(text), locations: new Map() })
  return results
}

function nextSteps(plan: StoredPlan, users: readonly string[], previous: InstallationPlan | null): string[] {
  const { hosts, directory } = plan
  const path = (name = ''): string => shellQuote(relative('', join(directory, name)) || '.')
  const oldHosts = previous?.hosts ?? []
  // With no old host left, the script alone would create an empty cluster that accepts the old passwords.
  const isRestore = previous !== null && !hosts.some((host, index) => host === oldHosts[index])
  const restore = isRestore ? ` -s -- --restore ${shellQuote(previous.repository)}` : ''
  const replacedIds = hosts.flatMap((host, index) =>
    isRestore || host === (oldHosts[index] ?? host) ? [] : index + 1,
  )
  const steps = [
    `keep a copy of ${path()} away from the hosts and from the backups: a restore needs its backup.key and secrets.key`,
    plan.repository.startsWith('s3://') &&
      `unless the hosts have an instance role, put the S3 credentials into ${path('backup.env')}, and run this command again`,
    `copy ${path('prometheus')} to your Prometheus server`,
    previous !== null &&
      !isRestore &&
      `if the cluster's data is lost, run the first script with 'sudo sh -s -- --restore OLD_REPOSITORY'`,
    'run the script of each host there, as root, and check the cluster; if it is running, check it after each host:',
    ...hosts.map(
      (host, index) => `  ssh ${host} sudo sh${index === 0 ? restore : ''} < ${path(scriptName(index + 1))}`,
    ),
    `  export MILLRACE_COMMAND_CONFIG=${shellQuote(join(directory, 'client.properties'))}`,
    ...replacedIds.map((nodeId) => `  millrace broker replace ${nodeId}`),
    `  millrace cluster health --brokers ${hosts.length} --wait 2m`,
    ...users
      .filter((user) => !plan.initialUsers.includes(user))
      .map(
        (user) =>
          `  millrace user create ${user} --preset ${user} --password-file ${path(`${user}.password`)}  # unless it exists`,
      ),
  ]
  return steps.filter((step) => step !== false)
}
