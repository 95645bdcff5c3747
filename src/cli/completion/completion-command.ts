import { Argument, type Command } from 'commander'
import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandRunner } from '../common/command-runner.ts'
import { completionScript, SHELLS, type Shell } from './completion-script.ts'

/** Registers the `completion` command. */
export function addCompletionCommand(program: Command, runner: CommandRunner): void {
  const command = program
    .command('completion')
    .description('print a shell completion script')
    .addArgument(new Argument('<shell>', 'shell to generate the script for').choices(SHELLS))
    .action((shell: Shell) =>
      runner.runLocal(command, async (io, json) => {
        const script = completionScript(program, shell)
        await io.out(json ? `${JSON.stringify({ shell, script })}\n` : script)
        return EXIT_OK
      }),
    )
  runner.addExamples(
    command,
    'millrace completion bash > /etc/bash_completion.d/millrace',
    'source <(millrace completion zsh)',
    'millrace completion fish > ~/.config/fish/completions/millrace.fish',
  )
}
