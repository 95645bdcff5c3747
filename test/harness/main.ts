import { spawnSync } from 'node:child_process'
import { runUnchecked } from '../support/runtime/child-process.ts'
import { helpRow, UsageError } from './options.ts'
import { HARNESSES } from './registry.ts'

const USAGE = `npm run harness -- NAME [options]     run one harness; --help lists its options
npm run harness -- --short [NAME...]  do the short runs of these harnesses (default: all), as CI does
npm run test:long -- [NAME...]        do the long runs of these harnesses (default: all)
`

function entryOf(name: string) {
  if (!Object.hasOwn(HARNESSES, name)) throw new UsageError(`unknown harness '${name}'`)
  return HARNESSES[name]!
}

/**
 * How many short harness runs execute at once. More processes than cores, because the harnesses that use real
 * brokers often wait.
 */
const SHORT_RUN_CONCURRENCY = 3
const SHORT_RUN_MS_MAX = 600_000

/** Runs one command. A short run prints all output only if it fails, because others run at the same time. */
async function runCommand(length: 'short' | 'long', command: string): Promise<boolean> {
  const args = [process.argv[1]!, ...command.split(' ')]
  if (length === 'long') {
    console.log(`== npm run harness -- ${command}`)
    return spawnSync(process.execPath, args, { stdio: 'inherit' }).status === 0
  }
  const startMs = performance.now()
  const { code, stdout, stderr } = await runUnchecked(process.execPath, args, { timeoutMs: SHORT_RUN_MS_MAX })
  console.log(`== npm run harness -- ${command} (${Math.round((performance.now() - startMs) / 1000)} s)`)
  console.log(code === 0 ? stdout.trim().split('\n').at(-1) : stdout + stderr)
  return code === 0
}

/** Starts a process for each short or long run of the named harnesses, and continues after a failure. */
async function runAll(length: 'short' | 'long', names: readonly string[]): Promise<boolean> {
  const commands = names.flatMap((name) =>
    (entryOf(name)[length] ?? ['']).map((args) => `${name} ${args}`.trim()),
  )
  const queue = commands.values()
  const failed: string[] = []
  const work = async (): Promise<void> => {
    for (const command of queue) if (!(await runCommand(length, command))) failed.push(command)
  }
  await Promise.all(Array.from({ length: length === 'short' ? SHORT_RUN_CONCURRENCY : 1 }, work))
  for (const command of failed) console.log(`FAILED: npm run harness -- ${command}`)
  console.log(`${commands.length - failed.length} of ${commands.length} ${length} runs passed`)
  return failed.length === 0
}

async function main(name: string, args: readonly string[]): Promise<boolean> {
  const length = (['short', 'long'] as const).find((length) => name === `--${length}`)
  if (name === '--help' || (length !== undefined && args.includes('--help'))) {
    console.log(USAGE)
    for (const [key, { summary }] of Object.entries(HARNESSES)) console.log(helpRow(key, summary))
    return true
  }
  if (length !== undefined) return await runAll(length, args.length > 0 ? args : Object.keys(HARNESSES))
  const { summary, load } = entryOf(name)
  const { harness } = await load()
  if (!args.includes('--help')) return await harness.run(args)
  console.log(`npm run harness -- ${name} [options]\n${summary}\n\n${harness.help}`)
  return true
}

const [name = '--help', ...args] = process.argv.slice(2)
try {
  process.exit((await main(name, args)) ? 0 : 1)
} catch (error) {
  if (!(error instanceof UsageError)) throw error
  console.error(`${error.message}\nsee: npm run harness -- ${name in HARNESSES ? `${name} ` : ''}--help`)
  process.exit(2)
}
