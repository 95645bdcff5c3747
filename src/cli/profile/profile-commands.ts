import { open, rm } from 'node:fs/promises'
import { InvalidArgumentError } from 'commander'
import { messageOf } from '../../base/errors.ts'
import { CliError, EXIT_OK } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, type HttpOptions } from '../common/http/broker-http-client.ts'
import { BrokerHttpError } from '../common/http/broker-http-error.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import type { Io } from '../common/io/io.ts'
import { formatJson } from '../common/io/json-output.ts'
import { OWNER_ONLY_MODE, restrictToOwner } from '../common/io/private-output.ts'
import { parseDurationMs } from '../common/option-parsers.ts'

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

interface ProfileOptions extends HttpOptions {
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
  const broker = new BrokerHttpClient(io, options, true)
  const seconds = options.seconds ?? 10
  const output = options.output ?? `millrace.${extension}`
  io.setStatus(hasDuration ? `profiling for ${seconds} s` : 'taking a heap snapshot')
  try {
    const chunks = broker.stream((client) =>
      name === 'heap-snapshot'
        ? client.GET('/debug/profile/heap-snapshot')
        : client.GET(`/debug/profile/${name}`, { params: { query: { seconds } } }),
    )
    await saveProfile(chunks, output)
  } catch (error) {
    if (!(error instanceof BrokerHttpError)) throw error
    const reason = `${error.problem.title}: ${error.message}`
    throw new CliError(`the broker at ${broker.address} rejected the profile request: ${reason}`)
  } finally {
    io.setStatus('')
  }
  await io.out(json ? `${formatJson({ profile: name, file: output })}\n` : `${output}\n`)
  return EXIT_OK
}

/** Streams a profile to a private file. Deletes the file on failure, because a partial profile is unusable. */
async function saveProfile(chunks: AsyncGenerator<Buffer>, output: string): Promise<void> {
  // A rejected request must leave an existing file unchanged.
  const { value: firstChunk = '' } = await chunks.next()
  try {
    const file = await open(output, 'w', OWNER_ONLY_MODE)
    try {
      restrictToOwner(file.fd)
      await file.writeFile(firstChunk)
      for await (const chunk of chunks) await file.writeFile(chunk)
    } finally {
      await file.close()
    }
  } catch (error) {
    await rm(output, { force: true })
    throw new CliError(`cannot write ${output}: ${messageOf(error)}`)
  }
}

function parseSeconds(text: string): number {
  const seconds = /^\d+(\.\d+)?$/.test(text) ? Number(text) : parseDurationMs(text) / 1_000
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
