import type { CliCommand } from '../common/command-runner.ts'
import type { DemoOptions, RunCli } from './run-demo.ts'

/** Registers `demo`. The demo creates its resources by passing commands to `runCli`. */
export function addDemoCommand(program: CliCommand, runCli: RunCli): void {
  program
    .command('demo')
    .description('start a temporary broker with sample traffic, to explore the web console')
    .choiceOption(
      '--brokers <count>',
      'number of brokers; draining one takes 4 or more',
      ['1', '3', '4', '5'],
      '1',
    )
    .option('--free-ports', 'listen on random ports, even if 9092 and 9644 are available')
    .details(
      'Simulates an online shop that uses every service. Some of its consumers, webhooks and schedules fail on purpose. The demo accepts only local connections, and deletes its data when you press Ctrl-C.',
    )
    .examples('millrace demo', 'millrace demo --brokers 4')
    .localAction(async (context, options: DemoOptions) => {
      const { runDemo } = await import('./run-demo.ts')
      await runDemo(context, options, runCli)
    })
}
