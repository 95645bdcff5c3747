import { spawnSync } from 'node:child_process'
import { helpRow, UsageError } from './options.ts'
import { HARNESSES } from './registry.ts'

const USAGE = `npm run harness -- NAME [options]     run one harness; --help lists its options
npm run test:long -- [NAME...]        do the long runs of these harnesses (default: all)
`

function entryOf(name: string) {
  if (!Object.hasOwn(HARNESSES, name)) throw new UsageError(`unknown harness '${name}'`)
  return HARNESSES[name]!
}

/** Starts a process for each long run of the named harnesses, and continues after a failure. */
function runLong(names: readonly string[]): boolean {
  const commands = names.flatMap((name) =>
    (entryOf(name).long ?? ['']).map((args) => `${name} ${args}`.trim()),
  )
  const failed = commands.filter((command) => {
    console.log(`== npm run harness -- ${command}`)
    return (
      spawnSync(process.execPath, [process.argv[1]!, ...command.split(' ')], { stdio: 'inherit' }).status !==
      0
    )
  })
  for (const command of failed) console.log(`FAILED: npm run harness -- ${command}`)
  console.log(`${commands.length - failed.length} of ${commands.length} long runs passed`)
  return failed.length === 0
}

async function main(name: string, args: readonly string[]): Promise<boolean> {
  if (name === '--help' || (name === '--long' && args.includes('--help'))) {
    console.log(USAGE)
    for (const [key, { summary }] of Object.entries(HARNESSES)) console.log(helpRow(key, summary))
    return true
  }
  if (name === '--long') return runLong(args.length > 0 ? args : Object.keys(HARNESSES))
  const { summary, load } = entryOf(name)
  const { harness } = await load()
  // The default action skips the exit handlers, which kill the brokers. A harness can have its own listener.
  process.once('SIGTERM', () => process.listenerCount('SIGTERM') === 0 && process.exit(143))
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
