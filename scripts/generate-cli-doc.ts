import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import type { Command } from 'commander'
import { CommandRunner } from '../src/cli/common/command-runner.ts'
import { processIo } from '../src/cli/common/io/io.ts'
import { buildProgram } from '../src/cli/program.ts'

/**
 * Generates docs/reference/cli.md from the command definitions. With `--check`, fails if the file is out of
 * date.
 */

const PATH = 'docs/reference/cli.md'
/** The CLI's `--http` flag. Many commands define it, so it is documented once, with the global options. */
const HTTP_OPTION = '--http <host:port,...>'

const INTRODUCTION = `# Command-line reference

<!-- Generated from the command definitions in bin/ by \`npm run generate\`. Do not edit. -->

\`millrace start\` runs a broker. The topic, record and consumer group commands use the Kafka protocol, so they
also work with other Kafka-compatible clusters. Run \`./millrace\` in a clone, or \`npx millrace\` in a project
that depends on the package. \`millrace help COMMAND\` prints the same information as this page.`

const CONVENTIONS = `Data goes to stdout, and status messages go to stderr. With \`--json\`, errors are printed on stderr as
\`{"error":"...","code":"...","exit_code":1}\`. The \`code\` field is present if the broker returned a Kafka error.
Fields are in snake_case, with the names of the [HTTP API](http.md). Keys that are data, such as config names and
payloads, are printed unchanged.

Resources share the verbs \`list\`, \`describe\` and \`delete\`. \`create\` never changes an existing resource, and \`alter\`
never creates one. \`set\` does both, and keeps the settings that you omit.

If a name starts with \`-\`, put it last, after \`--\`: \`millrace lock acquire --ttl 1m -- -abc\`. Join such a value to
its option with \`=\`: \`--tenant=-abc\`. Scripts that pass generated IDs should always use these forms.

Write [durations and sizes](units.md) as \`90s\`, \`1h30m\`, \`20MB\` or \`1GiB\`.

If a request is delayed, the command prints the reason on stderr and keeps retrying. Most commands give up
after 30 seconds, \`consume\` after one minute and \`produce\` after two.

## Input files

Save files and piped input as UTF-8. A byte order mark, line ends (LF, CRLF or CR), blank lines, and spaces around the
value of a setting make no difference. Text in another encoding, such as UTF-16 or Windows-1252, is an error. Only
\`produce --binary\`, \`produce --single-record\` and the body of \`webhook verify\` are read byte for byte.

## Environment variables

| Variable | Meaning |
| --- | --- |
| \`MILLRACE_BOOTSTRAP\` | Default for \`--bootstrap\`. |
| \`MILLRACE_HTTP\` | Default for \`--http\`. |
| \`MILLRACE_URL\` | The SDKs' variable. Default for \`--http\` after \`MILLRACE_HTTP\` and the command config's \`http.url\`, and before port 9644 on the bootstrap hosts. To protect your credentials, a command ignores it with a warning if it has a host that a given bootstrap list lacks, or has \`http://\` while the command config requires TLS. Commands that use the Kafka protocol or a backup repository always ignore it. |
| \`MILLRACE_USERNAME\`, \`MILLRACE_PASSWORD\`, \`MILLRACE_API_KEY\`, \`MILLRACE_CA_BASE64\` | The credentials and the CA that \`--preset\` prints. With \`MILLRACE_URL\` as \`http.url\`, they replace a command config if you pass none. They are ignored if an HTTP address is not in \`MILLRACE_URL\`, or a bootstrap list has none of its hosts. |
| \`MILLRACE_COMMAND_CONFIG\` | Default for \`--command-config\`. |
| \`MILLRACE_TIME_ZONE_DATA_DIR\` | Newer [time zone data](../guides/cron-syntax.md#update-the-time-zone-data) for commands such as \`schedule preview\`. A broker uses \`time.zone.data.dir\` instead. |
| \`NO_COLOR\` | Disables colored output. |
| \`UV_THREADPOOL_SIZE\` | Number of threads for the broker's file I/O. Default: 16. If you preload a module with \`--import\`, Node.js starts 4 threads first, so set it yourself. |

## Exit codes

| Code | Meaning |
| --- | --- |
| 0 | Success. Also returned when SIGINT or SIGTERM stops \`start\`, \`produce\` or \`consume\` cleanly. |
| 1 | The operation failed. The reason is on stderr. |
| 2 | Usage error, such as an unknown option or an invalid value. |
| 3 | The topic, group, broker or other resource does not exist. |
| 4 | No broker could be reached. |

Once they have reached a broker, these commands retry through any outage: \`job worker\`, the \`watch\` commands, \`audit --follow\`,
\`consume\` without an end position, \`archive check\` and the wait for an erasure. A broker's rejection still ends them.

## Secure brokers

\`--command-config\` reads a client properties file in the format of Kafka's tools or of librdkafka:

\`\`\`properties
bootstrap.servers=broker.example:9092
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=/etc/millrace/ca.pem
sasl.mechanism=SCRAM-SHA-512
sasl.username=alice
sasl.password=secret
\`\`\`

| Property | Meaning |
| --- | --- |
| \`security.protocol\` | \`PLAINTEXT\` (default), \`SSL\`, \`SASL_PLAINTEXT\` or \`SASL_SSL\`. |
| \`ssl.truststore.location\`, \`ssl.ca.location\` | Trusted CA certificates in PEM format. Default: the CAs that Node.js trusts. |
| \`ssl.keystore.location\`, \`ssl.key.password\` | Client key and certificate in one PEM or PKCS12 file. |
| \`ssl.certificate.location\`, \`ssl.key.location\` | Client certificate and key in separate files. |
| \`ssl.endpoint.identification.algorithm\` | Empty or \`none\` disables host name verification. |
| \`sasl.mechanism\` | \`PLAIN\`, \`SCRAM-SHA-256\`, \`SCRAM-SHA-512\` or \`OAUTHBEARER\`. |
| \`sasl.username\`, \`sasl.password\`, \`sasl.jaas.config\` | Credentials. For a delegation token, add \`tokenauth=true\` to the JAAS config. |
| \`sasl.oauthbearer.token.endpoint.url\` | \`file:///PATH\` of an OAuth token, which is read at every login. |
| \`bootstrap.servers\`, \`http.url\` | Broker addresses, used if no option, \`MILLRACE_BOOTSTRAP\` or \`MILLRACE_HTTP\` gives them. |
| \`http.api.key\` | API key to use for HTTP requests instead of the SASL credentials. |

Other settings are ignored. A malformed name, or a typo of a name that the CLI reads, is an error.

Commands that use the HTTP API send the same credentials. They use HTTPS if \`security.protocol\` is \`SSL\` or
\`SASL_SSL\`, unless the address starts with \`http://\`.`

/** Matches code in help text: backticks, a quoted millrace command, an option or a variable. */
const CODE = /(`[^`]*`|'millrace [^']*'|(?<![\w-])--(?:set\s[\w.]+=\w+|[a-z][a-z0-9-]*)|\$[A-Z_]+)/

/** Converts help text to Markdown: formats code, and escapes the rest. */
function prose(text: string): string {
  return text
    .split(CODE)
    .map((part, index) =>
      index % 2 === 0
        ? part.replace(/[\\<*[$]|(?<!\w)_/g, '\\$&')
        : `\`${part.replace(/^[`']|[`']$/g, '')}\``,
    )
    .join('')
}

function sentence(text: string): string {
  return prose(`${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith('.') ? '' : '.'}`)
}

function fenced(language: string, text: string): string {
  return `\`\`\`${language}\n${text}\n\`\`\``
}

function pathOf(command: Command): string {
  return command.parent?.parent ? `${pathOf(command.parent)} ${command.name()}` : command.name()
}

function leavesOf(command: Command): Command[] {
  return command.commands.length === 0 ? [command] : command.commands.flatMap(leavesOf)
}

function parameterList(command: Command, options = command.options.filter(({ hidden }) => !hidden)): string {
  const help = command.createHelp()
  const entries = [
    ...command.registeredArguments.map((argument) => [argument.name(), help.argumentDescription(argument)]),
    ...options.map((option) => [option.flags, help.optionDescription(option)]),
  ]
  return entries
    .filter(([, description]) => description !== '')
    .map(([term, description]) => `- \`${term}\`: ${prose(description!)}`)
    .join('\n')
}

/** Converts the text below a command's options (details and examples) to Markdown blocks. */
function afterHelp(command: Command): string[] {
  const chunks: string[] = []
  command.configureOutput({ writeOut: (chunk) => chunks.push(chunk) }).outputHelp()
  const paragraphs = chunks
    .join('')
    .slice(command.helpInformation().length)
    .split(/\n{2,}/)
  return paragraphs
    .map((paragraph) => paragraph.replace(/^\n|\n$/g, ''))
    .map((paragraph) => {
      if (/^Examples?:\n/.test(paragraph))
        return fenced('sh', paragraph.replace(/^.*\n/, '').replace(/^ {2}\$ /gm, ''))
      return /^ /m.test(paragraph) ? fenced('text', paragraph.replace(/^ {2}/gm, '')) : prose(paragraph)
    })
}

function commandSection(command: Command): string[] {
  const path = pathOf(command)
  const heading = `${path.includes(' ') ? '###' : '##'} ${path}`
  const description = sentence(command.description())
  const children = command.commands.flatMap(commandSection)
  if (children.length > 0 && command.options.length === 0) return [heading, description, ...children]
  const options = command.options.filter(({ flags, hidden }) => flags !== HTTP_OPTION && !hidden)
  const http = command.options.some(({ flags }) => flags === HTTP_OPTION) ? ' [--http ...]' : ''
  const usage = `\`millrace ${path} ${command.usage()}${http}\``
  return [heading, description, usage, parameterList(command, options), ...afterHelp(command), ...children]
}

function contents(commands: readonly Command[]): string {
  const headings = [...new Set(commands.map((command) => command.helpGroup()))]
  return headings
    .map((heading) => {
      const members = commands.filter((command) => command.helpGroup() === heading)
      return `- **${heading}** ${members.map((one) => `[${one.name()}](#${one.name()})`).join(', ')}`
    })
    .join('\n')
}

function generate(): string {
  const program = buildProgram(new CommandRunner({ ...processIo(), columns: null, stdoutColour: false }))
  const commands = program.commands.filter((command) => command.name() !== 'help')
  const http = leavesOf(program)
    .flatMap(({ options }) => options)
    .find(({ flags }) => flags === HTTP_OPTION)!
  const blocks = [
    INTRODUCTION,
    contents(commands),
    '## Global options',
    parameterList(program),
    'Commands that use the HTTP API show `[--http ...]` in their usage, and also accept:',
    parameterList(program, [http]),
    CONVENTIONS,
    ...commands.flatMap(commandSection),
  ]
  return `${blocks.filter((block) => block !== '').join('\n\n')}\n`
}

function main(): void {
  const text = generate()
  if (existsSync(PATH) && readFileSync(PATH, 'utf8') === text) return
  if (process.argv.includes('--check')) {
    console.error(`${PATH} is out of date. Run \`npm run generate\`.`)
    process.exitCode = 1
  } else writeFileSync(PATH, text)
}

main()
