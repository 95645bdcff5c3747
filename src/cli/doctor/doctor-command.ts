import { remoteListeners } from '../../broker/options/insecure-listeners.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { CliError, EXIT_FAILED, EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import type { Io } from '../common/io/io.ts'
import {
  collectKeyValues,
  parseDirectory,
  parseHttpAddress,
  parseListenAddress,
} from '../common/option-parsers.ts'
import {
  type BrokerConfigFlags,
  buildBrokerOptions,
  resolveStartupSettings,
} from '../start/startup-settings.ts'
import { checkDiskLimits } from './disk-limits.ts'
import { checkEncryption } from './encryption-check.ts'
import {
  checkAddons,
  checkDataDirectory,
  checkMemory,
  checkNodeVersion,
  checkOpenFiles,
  checkPort,
  checkTimeZoneData,
  type Diagnosis,
  type DiagnosisStatus,
  RUNNING_CHECK,
  warn,
} from './host-checks.ts'
import { checkProduction, readHostFacts } from './production-checks.ts'
import { checkSecurity } from './security-checks.ts'
import { checkStart } from './start-check.ts'

/** The options of `doctor`. All but `diskLimits` have the same meaning as for `start`. */
type DoctorOptions = Omit<BrokerConfigFlags, 'advertise'> & { readonly diskLimits?: boolean }

const STATUS_LABELS: Readonly<Record<DiagnosisStatus, string>> = { ok: 'ok', warn: 'warn', fail: 'FAIL' }
const COLOURS: Readonly<Record<DiagnosisStatus, number>> = { ok: 32, warn: 33, fail: 31 }

/**
 * Implements `doctor`: checks whether this machine is ready to run a broker. Returns exit code 1 if a check
 * fails.
 */
async function doctor(
  { io, json, output, interruptSignal }: CommandContext,
  options: DoctorOptions,
  fileSystem: FileSystem,
): Promise<number> {
  const settings = resolveStartupSettings(options)
  // Force --insecure, so that unauthenticated listeners are reported as a finding instead of aborting the
  // checks.
  const brokerOptions = buildBrokerOptions(resolveStartupSettings({ ...options, insecure: true }))
  const { dataDirectory, listeners, httpListener } = brokerOptions
  const ignored = settings.ignored.map(({ location, message }) => warn(location, message))
  const results: Diagnosis[] = [
    ...ignored,
    checkNodeVersion(),
    ...checkAddons(),
    checkOpenFiles(),
    checkMemory(),
  ]
  const file = options.config ?? null
  const { values } = settings
  const nowMs = io.environment.wallMs()
  results.push(checkTimeZoneData(brokerOptions.get('time.zone.data.dir') || null, nowMs))
  results.push(...checkSecurity({ options: brokerOptions, values, file, nowMs }))
  if (remoteListeners(brokerOptions).length > 0)
    results.push(...checkProduction(brokerOptions, readHostFacts(brokerOptions, nowMs)))
  const encryption = await checkEncryption(brokerOptions, fileSystem, io.environment)
  // The remaining checks write temporary files, which they must delete after Ctrl-C too.
  const interrupted = interruptSignal()
  // The encryption check has reported a wrong key.
  const hasKey = encryption.every(({ status }) => status !== 'fail')
  const start = async () => (hasKey ? checkStart(brokerOptions, fileSystem, io.environment) : [])
  results.push(...(await checkDataDirectory(dataDirectory, fileSystem, io.environment, start)), ...encryption)
  // A running broker holds its own ports.
  if (!results.some(({ check }) => check === RUNNING_CHECK)) {
    for (const { host, port } of listeners) results.push(await checkPort({ host, port }, '--listen'))
    if (httpListener !== null) results.push(await checkPort(httpListener, '--http'))
  }
  if (
    options.diskLimits &&
    !results.some(({ check, status }) => check === 'data directory' && status === 'fail')
  )
    results.push(await checkDiskLimits(dataDirectory, fileSystem, io.environment, interrupted))
  if (interrupted.aborted) throw new CliError('interrupted before the checks finished')
  const failedCount = results.filter(({ status }) => status === 'fail').length
  if (json) for (const diagnosis of results) await output.json(diagnosis)
  else await io.out(results.map((diagnosis) => formatDiagnosis(io, diagnosis)).join(''))
  output.info(failedCount === 0 ? 'no checks failed' : `${formatCount(failedCount, 'check')} failed`)
  return failedCount === 0 ? EXIT_OK : EXIT_FAILED
}

const CHECK_COLUMNS = 20

function formatDiagnosis(io: Io, { check, status, message }: Diagnosis): string {
  const label = STATUS_LABELS[status].padEnd(4)
  const styledLabel = io.stdoutColour ? `\x1b[${COLOURS[status]}m${label}\x1b[39m` : label
  return `${styledLabel}  ${check.padEnd(CHECK_COLUMNS)}  ${message}\n`
}

/** Registers the `doctor` command. */
export function addDoctorCommand(program: CliCommand): void {
  program
    .command('doctor')
    .description('check whether this machine is ready to run a broker')
    .option('--data <directory>', 'data directory to check', parseDirectory)
    .option('--listen <host:port>', 'Kafka listener address to check', parseListenAddress)
    .option('--http <host:port>', 'HTTP listener address to check', parseHttpAddress)
    .option('--config <file>', "broker config file in Kafka's server.properties format")
    .option(
      '--set <name=value>',
      'set a broker config, overriding the file and other options; repeatable',
      collectKeyValues,
    )
    .option(
      '--disk-limits',
      "measure the disk's sync rate and throughput; slows down a running broker for 6 s",
    )
    .localAction(async (context, options: DoctorOptions) => {
      const { nodeFileSystem } = await import('../../storage/files/node-file-system.ts')
      return doctor(context, options, nodeFileSystem)
    })
    .details(
      "Pass doctor the options that you would pass to 'millrace start'. The checks cover the Node.js version, native " +
        'addons, the open file limit, memory, time zone data, ports, security settings, the data directory and its encryption key, disk ' +
        'space, fsync latency and the clock. The journal check runs the recovery of a start in memory. Each check reports ok, warn or FAIL. The exit code is 1 ' +
        'if any check fails.',
      "If the broker accepts remote clients, doctor also checks what production needs of one machine: a supported Node.js, free disk space, clock synchronization, a supervisor, the list of peers, and that the CA's key is elsewhere. 'millrace cluster health' checks the cluster.",
    )
    .examples('millrace doctor --data /var/lib/millrace --listen 0.0.0.0:9092')
}
