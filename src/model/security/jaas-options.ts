const OPTION = /([^\s=;"']+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s;"']+))/g

/**
 * Parses the options of a JAAS login module entry, such as `MODULE required username="alice"
 * password="a\"b";`.
 */
export function parseJaasOptions(text: string): ReadonlyMap<string, string> {
  return new Map(
    [...text.matchAll(OPTION)].map(([, name, doubleQuoted, singleQuoted, unquoted]) => [
      name!,
      unquoted ?? (doubleQuoted ?? singleQuoted ?? '').replace(/\\(.)/g, '$1'),
    ]),
  )
}
