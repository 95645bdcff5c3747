import type { CliCommand } from '../command-runner.ts'
import { HTTP_DEFAULT, parseFencingToken, parseHttpBrokers } from '../option-parsers.ts'

/**
 * Adds the `--http` option, which lists the brokers' HTTP addresses.
 * @param usesSdkUrl Whether the command's `BrokerHttpClient` reads MILLRACE_URL.
 */
export function withHttpOption(command: CliCommand, usesSdkUrl = true): CliCommand {
  const variables = usesSdkUrl ? '$MILLRACE_HTTP, $MILLRACE_URL,' : '$MILLRACE_HTTP'
  return command.option(
    '--http <host:port,...>',
    `HTTP addresses of brokers; the first that responds is used (default: ${variables} or ${HTTP_DEFAULT})`,
    parseHttpBrokers,
  )
}

/**
 * Adds `--lock` and `--token`, which make a command fail if another client has since acquired the distributed
 * lock.
 */
export function withLockOptions(command: CliCommand): CliCommand {
  return command
    .option('--lock <name>', 'fail if your fencing token (--token) for this distributed lock is stale')
    .option('--token <number>', 'your fencing token for the lock given with --lock', parseFencingToken)
}
