import type { Command } from 'commander'
import type { FileSystem } from '../../src/storage/files/file-system.ts'
import {
  checkAddons,
  checkDataDirectory,
  checkMemory,
  checkNode,
  checkOpenFiles,
  checkPort,
  type Diagnosis,
  type Verdict,
} from '../doctor-checks.ts'
import { EXIT_FAILED, EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { collectPair, parseDirectory, parseHttp, parseListen } from '../parse.ts'
import { checkSecurity } from '../security-checks.ts'
import { brokerOptionsOf, type SettingsOptions, settingsOf } from '../start-settings.ts'
import type { Wiring } from '../wiring.ts'

/** The options of `doctor`: as `start` would be told. */
type DoctorOptions = Omit<SettingsOptions, 'advertise'>

const WORDS: Readonly<Record<Verdict, string>> = { ok: 'ok', advice: 'warn', bites: 'FAIL' }
const COLOURS: Readonly<Record<Verdict, number>> = { ok: 32, advice: 33, bites: 31 }

/** `doctor`: what of this machine would bite a broker. Exit code 1 when something would. */
async function doctor(
  io: Io,
  json: boolean,
  options: DoctorOptions,
  fileSystem: FileSystem,
): Promise<number> {
  const settings = settingsOf(options)
  // Whatever start would refuse is told with the rest.
  const brokerOptions = brokerOptionsOf(settingsOf({ ...options, insecure: true }))
  const { dataDirectory, listeners, httpListener } = brokerOptions
  const ignored = settings.ignored.map(
    ({ place, what }): Diagnosis => ({
      check: place,
      verdict: 'advice',
      what: `${what}: the broker ignores this setting`,
    }),
  )
  const found: Diagnosis[] = [...ignored, checkNode(), ...checkAddons(), checkOpenFiles(), checkMemory()]
  for (const { host, port } of listeners) found.push(await checkPort({ host, port }, '--listen'))
  if (httpListener !== null) found.push(await checkPort(httpListener, '--http'))
  const file = options.config ?? null
  const { values } = settings
  found.push(...checkSecurity({ options: brokerOptions, values, file, nowMs: io.environment.wallMs() }))
  found.push(...(await checkDataDirectory(dataDirectory, fileSystem, io.environment)))
  const bites = found.filter(({ verdict }) => verdict === 'bites').length
  if (json) for (const diagnosis of found) await io.out(`${JSON.stringify(jsonOf(diagnosis))}\n`)
  else await io.out(found.map((diagnosis) => lineOf(io, diagnosis)).join(''))
  if (!json) io.note(bites === 0 ? 'no checks failed' : `${bites} ${bites === 1 ? 'check' : 'checks'} failed`)
  return bites === 0 ? EXIT_OK : EXIT_FAILED
}

function jsonOf({ check, verdict, what }: Diagnosis): object {
  return { check, status: WORDS[verdict].toLowerCase(), message: what }
}

const CHECK_COLUMNS = 20

function lineOf(io: Io, { check, verdict, what }: Diagnosis): string {
  const word = WORDS[verdict].padEnd(4)
  const shown = io.colourOut ? `\x1b[${COLOURS[verdict]}m${word}\x1b[39m` : word
  return `${shown}  ${check.padEnd(CHECK_COLUMNS)}  ${what}\n`
}

/** The `doctor` command. */
export function doctorCommand(program: Command, wiring: Wiring): void {
  const command = program
    .command('doctor')
    .description('check whether this machine is ready to run a broker')
    .option('--data <directory>', 'data directory to check', parseDirectory)
    .option('--listen <host:port>', 'Kafka listener address to check', parseListen)
    .option('--http <host:port>', 'HTTP listener address to check', parseHttp)
    .option('--config <file>', "broker config file in Kafka's server.properties format")
    .option(
      '--set <name=value>',
      'set a broker config, overriding the file and other options; repeatable',
      collectPair,
    )
    .action((options: DoctorOptions) =>
      wiring.local(command, async (io, json) => {
        const { nodeFileSystem } = await import('../../src/storage/files/node-file-system.ts')
        return doctor(io, json, options, nodeFileSystem)
      }),
    )
  wiring.details(
    command,
    "Pass doctor the options that you would pass to 'millrace start'. The checks cover the Node.js version, native " +
      'addons, the open file limit, memory, ports, security settings, the data directory, disk ' +
      'space, fsync latency and the clock. Each check reports ok, warn or FAIL. The exit code is 1 ' +
      'if any check fails.',
  )
  wiring.example(command, 'millrace doctor --data /var/lib/millrace --listen 0.0.0.0:9092')
}
