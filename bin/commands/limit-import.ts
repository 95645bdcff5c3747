import { readFile } from 'node:fs/promises'
import type { Command } from 'commander'
import { envoyLimits } from '../envoy-limits.ts'
import { CliError, EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { type DomainOptions, fieldsOf, LimitsClient } from '../limits-client.ts'
import type { Wiring } from '../wiring.ts'

/** The options of `limit import`. */
interface ImportOptions extends DomainOptions {
  readonly dryRun?: boolean
  readonly skipUnsupported?: boolean
}

/** `limit import`: makes the limits of a configuration of Envoy's ratelimit service. */
async function limitImport(io: Io, json: boolean, file: string, options: ImportOptions): Promise<number> {
  const { dryRun = false, skipUnsupported = false } = options
  const read = envoyLimits(await parsedYaml(file))
  if (typeof read === 'string')
    throw new CliError(`${file} is not a valid Envoy ratelimit configuration: ${read}`)
  const { rules, problems } = read
  for (const problem of problems)
    io.note(
      json
        ? JSON.stringify({ skipped: problem })
        : `unsupported descriptor in the Envoy configuration: ${problem}`,
    )
  if (problems.length > 0 && !skipUnsupported && !dryRun)
    throw new CliError(
      'no rate limits were imported because some Envoy descriptors are unsupported; pass --skip-unsupported to import the others',
    )
  const domain = options.domain ?? read.domain
  const client = new LimitsClient(io, { ...options, domain })
  for (const rule of rules) {
    const done = dryRun ? 'would create' : await client.set(rule)
    if (json) await io.out(`${JSON.stringify(rule)}\n`)
    else io.note(`${done} rate limit ${rule.name}: ${fieldsOf(rule).join(', ')}`)
  }
  if (!json)
    io.note(`${rules.length} ${rules.length === 1 ? 'rate limit' : 'rate limits'} in domain ${domain}`)
  return EXIT_OK
}

async function parsedYaml(file: string): Promise<unknown> {
  try {
    const text = await readFile(file, 'utf8')
    // No other command needs it.
    const { parse } = await import('yaml')
    return parse(text)
  } catch (error) {
    throw new CliError(`cannot read ${file}: ${error instanceof Error ? error.message : String(error)}`)
  }
}

/** The `limit import` command, of which `command` has the name and the options of all its like. */
export function limitImportCommand(command: Command, wiring: Wiring): void {
  command
    .description('import rate limits from an Envoy ratelimit configuration file')
    .option('--dry-run', 'show the rate limits that would be created, without creating them')
    .option(
      '--skip-unsupported',
      'skip Envoy descriptors that cannot be converted to rate limits, instead of failing',
    )
    .action((file: string, options: ImportOptions) =>
      wiring.local(command, (io, json) => limitImport(io, json, file, options)),
    )
  wiring.example(command, 'millrace limit import ratelimit.yaml --dry-run')
}
