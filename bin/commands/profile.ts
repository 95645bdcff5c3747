import { createWriteStream } from 'node:fs'
import { rm } from 'node:fs/promises'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { type Command, InvalidArgumentError } from 'commander'
import { BrokerHttp, type HttpOption, withHttpOption } from '../broker-http.ts'
import { CliError, EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import type { Wiring } from '../wiring.ts'

/** The kinds of profiles: the path at the broker, what the file is called, and what it is. */
const PROFILES = {
  cpu: { extension: 'cpuprofile', takesTime: true, what: 'record a CPU profile' },
  heap: {
    extension: 'heapprofile',
    takesTime: true,
    what: 'record a sampling profile of memory allocations',
  },
  'heap-snapshot': {
    extension: 'heapsnapshot',
    takesTime: false,
    what: 'take a heap snapshot; this pauses the broker and can double its memory use',
  },
} as const
export type ProfileName = keyof typeof PROFILES

interface ProfileOptions extends HttpOption {
  readonly seconds?: number
  readonly output?: string
}

/** The `profile` commands: has a running broker profile itself, and writes what it answers to a file. */
export async function profile(
  io: Io,
  json: boolean,
  name: ProfileName,
  options: ProfileOptions,
): Promise<number> {
  const { extension, takesTime } = PROFILES[name]
  const broker = new BrokerHttp(io, options)
  const seconds = options.seconds ?? 10
  const output = options.output ?? `millrace.${extension}`
  const query = takesTime ? `?seconds=${seconds}` : ''
  io.status(takesTime ? `profiling for ${seconds} s` : 'taking a heap snapshot')
  try {
    const response = await broker.ask(`/debug/profile/${name}${query}`)
    if (response.status !== 200 || response.body === null)
      throw new CliError(
        `the broker at ${broker.address} rejected the profile request: ${await problemOf(response)}`,
      )
    await save(response, output)
  } finally {
    io.status('')
  }
  await io.out(json ? `${JSON.stringify({ profile: name, file: output })}\n` : `${output}\n`)
  return EXIT_OK
}

async function problemOf(response: Response): Promise<string> {
  const problem: unknown = await response.json().catch(() => null)
  if (typeof problem !== 'object' || problem === null) return `HTTP status ${response.status}`
  const { title, detail } = problem as { readonly title?: unknown; readonly detail?: unknown }
  return `${String(title)}: ${String(detail)}`
}

/** Half a profile is none. */
async function save(response: Response, output: string): Promise<void> {
  try {
    await pipeline(Readable.from(response.body!), createWriteStream(output))
  } catch (error) {
    await rm(output, { force: true })
    throw new CliError(`cannot write ${output}: ${error instanceof Error ? error.message : String(error)}`)
  }
}

function parseSeconds(text: string): number {
  const seconds = /^\d+(\.\d+)?$/.test(text) ? Number(text) : 0
  if (seconds <= 0 || seconds > 300)
    throw new InvalidArgumentError('expected a number of seconds greater than 0 and at most 300.')
  return seconds
}

/** The `profile` group of commands. */
export function profileCommands(program: Command, wiring: Wiring): void {
  const group = program.command('profile').description('capture CPU and memory profiles of a running broker')
  for (const [name, { takesTime, what }] of Object.entries(PROFILES)) {
    const command = withHttpOption(group.command(name))
      .description(what)
      .option('--output <file>', `output file (default: millrace.${PROFILES[name as ProfileName].extension})`)
    if (takesTime)
      command.option('--seconds <seconds>', 'profiling duration, at most 300 (default: 10)', parseSeconds)
    command.action((options: ProfileOptions) =>
      wiring.local(command, (io, json) => profile(io, json, name as ProfileName, options)),
    )
    wiring.details(
      command,
      'Open the profile in Chrome DevTools. The broker must have been started with --http.',
    )
    wiring.example(
      command,
      takesTime
        ? `millrace profile ${name} --seconds 30`
        : `millrace profile ${name} --output now.heapsnapshot`,
    )
  }
}
