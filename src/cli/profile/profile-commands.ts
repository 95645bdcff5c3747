import { createWriteStream } from 'node:fs'
import { rm } from 'node:fs/promises'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { InvalidArgumentError } from 'commander'
import { CliError, EXIT_OK } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, type HttpOption } from '../common/http/broker-http-client.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import type { Io } from '../common/io/io.ts'

/** The supported profile types, keyed by their path under `/debug/profile/`. */
const PROFILES = {
  cpu: { extension: 'cpuprofile', hasDuration: true, description: 'record a CPU profile' },
  heap: {
    extension: 'heapprofile',
    hasDuration: true,
    description: 'record a sampling profile of memory allocations',
  },
  'heap-snapshot': {
    extension: 'heapsnapshot',
    hasDuration: false,
    description: 'take a heap snapshot; this pauses the broker and can double its memory use',
  },
} as const
export type ProfileName = keyof typeof PROFILES

interface ProfileOptions extends HttpOption {
  readonly seconds?: number
  readonly output?: string
}

/** Requests a CPU or heap profile from a running broker and saves it to a file. */
export async function captureProfile(
  io: Io,
  json: boolean,
  name: ProfileName,
  options: ProfileOptions,
): Promise<number> {
  const { extension, hasDuration } = PROFILES[name]
  const broker = new BrokerHttpClient(io, options)
  const seconds = options.seconds ?? 10
  const output = options.output ?? `millrace.${extension}`
  const query = hasDuration ? `?seconds=${seconds}` : ''
  io.setStatus(hasDuration ? `profiling for ${seconds} s` : 'taking a heap snapshot')
  try {
    const response = await broker.request(`/debug/profile/${name}${query}`)
    if (response.status !== 200 || response.body === null)
      throw new CliError(
        `the broker at ${broker.address} rejected the profile request: ${await formatProblem(response)}`,
      )
    await saveProfile(response, output)
  } finally {
    io.setStatus('')
  }
  await io.out(json ? `${JSON.stringify({ profile: name, file: output })}\n` : `${output}\n`)
  return EXIT_OK
}

async function formatProblem(response: Response): Promise<string> {
  const problem: unknown = await response.json().catch(() => null)
  if (typeof problem !== 'object' || problem === null) return `HTTP status ${response.status}`
  const { title, detail } = problem as { readonly title?: unknown; readonly detail?: unknown }
  return `${String(title)}: ${String(detail)}`
}

/** Streams a profile to a file. Deletes the file on failure, because a partial profile is unusable. */
async function saveProfile(response: Response, output: string): Promise<void> {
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

/** Registers the `profile` command and its subcommands. */
export function addProfileCommands(program: CliCommand): void {
  const group = program.command('profile').description('capture CPU and memory profiles of a running broker')
  for (const [name, { hasDuration, description }] of Object.entries(PROFILES)) {
    const command = withHttpOption(group.command(name))
      .description(description)
      .option('--output <file>', `output file (default: millrace.${PROFILES[name as ProfileName].extension})`)
    if (hasDuration)
      command.option('--seconds <seconds>', 'profiling duration, at most 300 (default: 10)', parseSeconds)
    command
      .localAction(({ io, json }, options: ProfileOptions) =>
        captureProfile(io, json, name as ProfileName, options),
      )
      .details('Open the profile in Chrome DevTools. The broker must have been started with --http.')
      .examples(
        hasDuration
          ? `millrace profile ${name} --seconds 30`
          : `millrace profile ${name} --output now.heapsnapshot`,
      )
  }
}
