import type { Command } from 'commander'

export const SHELLS = ['bash', 'zsh', 'fish'] as const
export type Shell = (typeof SHELLS)[number]

/** A command in the CLI's command tree, with the subcommands and options that can follow it. */
interface CommandNode {
  /** The full command including the program name, such as `millrace topic create`. */
  readonly path: string
  readonly words: readonly Candidate[]
}

interface Candidate {
  readonly word: string
  readonly description: string
  /** Allowed values of an option. Empty if any value is allowed, or null if the word takes no value. */
  readonly values: readonly string[] | null
}

/** Generates a shell completion script from the program's commands and options. */
export function completionScript(program: Command, shell: Shell): string {
  const nodes = flattenCommands(program, [program.name()])
  if (shell === 'bash') return bashScript(program.name(), nodes)
  return shell === 'zsh' ? zshScript(program.name(), nodes) : fishScript(program.name(), nodes)
}

function flattenCommands(command: Command, path: readonly string[]): CommandNode[] {
  const subcommands: Candidate[] = command.commands.map((child) => ({
    word: child.name(),
    description: child.description(),
    values: null,
  }))
  const globals =
    command.parent === null
      ? []
      : optionCandidates(rootCommand(command)).filter(({ word }) => word !== '--version')
  const help: Candidate = { word: '--help', description: 'show help', values: null }
  const words = [...subcommands, ...optionCandidates(command), ...globals, help]
  return [
    { path: path.join(' '), words },
    ...command.commands.flatMap((child) =>
      [child.name(), ...child.aliases()].flatMap((name) => flattenCommands(child, [...path, name])),
    ),
  ]
}

function rootCommand(command: Command): Command {
  return command.parent === null ? command : rootCommand(command.parent)
}

function optionCandidates(command: Command): Candidate[] {
  return command.options
    .filter(({ hidden }) => !hidden)
    .map((option) => ({
      word: option.long!,
      description: option.description,
      values: option.required || option.optional ? (option.argChoices ?? []) : null,
    }))
}

const joinWords = (words: readonly Candidate[]): string => words.map(({ word }) => word).join(' ')
const joinOptionsWithValues = (words: readonly Candidate[]): string =>
  joinWords(words.filter(({ values }) => values !== null))

function bashScript(name: string, nodes: readonly CommandNode[]): string {
  const cases = nodes.map(
    ({ path, words }) =>
      `    '${path}') words='${joinWords(words)}'; valued='${joinOptionsWithValues(words)}' ;;`,
  )
  const choices = nodes
    .flatMap(({ path, words }) => words.map((word) => ({ path, ...word })))
    .filter(({ values }) => values !== null && values.length > 0)
    .map(
      ({ path, word, values }) =>
        `    '${path} ${word}') COMPREPLY=($(compgen -W '${values!.join(' ')}' -- "$current")); return ;;`,
    )
  return `# ${name} completion for bash: ${name} completion bash > /etc/bash_completion.d/${name}
_${name}_words() {
  case "$1" in
${cases.join('\n')}
    *) return 1 ;;
  esac
}
_${name}() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD-1]} path='${name}' words='' valued='' index
  for ((index = 1; index < COMP_CWORD; index++)); do
    if _${name}_words "$path \${COMP_WORDS[index]}"; then path="$path \${COMP_WORDS[index]}"; fi
  done
  _${name}_words "$path"
  case "$path $previous" in
${choices.join('\n')}
  esac
  case " $valued " in
    *" $previous "*) COMPREPLY=($(compgen -f -- "$current")); return ;;
  esac
  COMPREPLY=($(compgen -W "$words" -- "$current"))
  case "$path" in
    '${name} log '*) COMPREPLY+=($(compgen -f -- "$current")) ;;
  esac
}
complete -o filenames -F _${name} ${name}
`
}

function zshScript(name: string, nodes: readonly CommandNode[]): string {
  const quote = (text: string): string => text.replace(/'/g, "'\\''").replace(/:/g, '\\:')
  const cases = nodes.map(
    ({ path, words }) =>
      `    '${path}') words_=(${words.map(({ word, description }) => `'${word}:${quote(description)}'`).join(' ')}); valued=' ${joinOptionsWithValues(words)} ' ;;`,
  )
  return `#compdef ${name}
# ${name} completion for zsh: ${name} completion zsh > "\${fpath[1]}/_${name}"
_${name}_words() {
  case "$1" in
${cases.join('\n')}
    *) return 1 ;;
  esac
}
_${name}() {
  local path_='${name}' valued='' index
  local -a words_
  for ((index = 2; index < CURRENT; index++)); do
    if _${name}_words "$path_ $words[index]"; then path_="$path_ $words[index]"; fi
  done
  _${name}_words "$path_"
  if [[ "$valued" == *" $words[CURRENT-1] "* ]]; then _files; return; fi
  _describe -t commands '${name}' words_
  if [[ "$path_" == '${name} log '* ]]; then _files; fi
}
compdef _${name} ${name}
`
}

function fishScript(name: string, nodes: readonly CommandNode[]): string {
  const quote = (text: string): string => `'${text.replace(/\\/g, '\\\\').replace(/'/g, "\\'")}'`
  const lines = nodes.flatMap(({ path, words }) =>
    words.map(({ word, description, values }) => {
      const condition = `-n "__${name}_at ${quote(path)}"`
      const candidateFlag = word.startsWith('--') ? `-l ${word.slice(2)}` : `-a ${word}`
      const valueFlags = values === null ? '' : values.length > 0 ? ` -x -a '${values.join(' ')}'` : ' -r'
      return `complete -c ${name} ${condition} ${candidateFlag}${valueFlags} -d ${quote(description)}`
    }),
  )
  const paths = nodes.map(({ path }) => quote(path)).join(' ')
  return `# ${name} completion for fish: ${name} completion fish > ~/.config/fish/completions/${name}.fish
function __${name}_at
  set -l paths ${paths}
  set -l path ${name}
  for word in (commandline -opc)[2..]
    if contains -- "$path $word" $paths
      set path "$path $word"
    end
  end
  test "$path" = "$argv[1]"
end
complete -c ${name} -f
complete -c ${name} -n "__${name}_at '${name} log dump'; or __${name}_at '${name} log check'; or __${name}_at '${name} log repair'" -F
${lines.join('\n')}
`
}
