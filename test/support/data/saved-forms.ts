const withLineEnds = (text: string, end: string) => text.replaceAll('\n', end)
const windows = (text: string) => withLineEnds(text, '\r\n')

/** The ways in which programs save a text whose lines end with LF. Each must be read like the text itself. */
export const READABLE_FORMS: Readonly<Record<string, (text: string) => Buffer>> = {
  'Notepad, with CRLF': (text) => Buffer.from(windows(text)),
  'Excel\'s "CSV UTF-8", with a byte order mark': (text) => Buffer.from(`\ufeff${windows(text)}`),
  'Excel for Mac, with CR': (text) => Buffer.from(withLineEnds(text, '\r')),
  'an editor, without a final line end': (text) => Buffer.from(text.trimEnd()),
  'psql, with a final blank line': (text) => Buffer.from(`${text}\n`),
  'an editor, with blank lines': (text) => Buffer.from(`\n${withLineEnds(text, '\n\n')} \t\n`),
}

/** The ways to save a text that must be rejected with an error that names UTF-8. */
export const UNREADABLE_FORMS: Readonly<Record<string, (text: string) => Buffer>> = {
  'PowerShell 5, as UTF-16': (text) => Buffer.from(`\ufeff${windows(text)}`, 'utf16le'),
  'UTF-16 without a byte order mark': (text) => Buffer.from(text, 'utf16le'),
  'Windows-1252': (text) => Buffer.from(`${text}ü\n`, 'latin1'),
}
