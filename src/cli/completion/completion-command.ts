import { Argument } from 'commander'
import type { CliCommand } from '../common/command-runner.ts'
import { formatJson } from '../common/io/json-output.ts'
import { completionScript, SHELLS, type Shell } from './completion-script.ts'

/** Registers the `completion` command. */
export function addCompletionCommand(program: CliCommand): void {
  program
    .command('completion')
    .description('print a shell completion script')
    .addArgument(new Argument('<shell>', 'shell to generate the script for').choices(SHELLS))
    .localAction(async ({ io, json }, shell: Shell) => {
      const script = completionScript(program, shell)
      await io.out(json ? `${formatJson({ shell, script })}\n` : script)
    })
    .examples(
      'millrace completion bash > /etc/bash_completion.d/millrace',
      'source <(millrace completion zsh)',
      'millrace completion fish > ~/.config/fish/completions/millrace.fish',
    )
}
