/** A list of names in a text field. Commas and spaces separate the names, and quotes keep the spaces in one. */
export const NAME_LIST = {
  format: (names: readonly string[]) =>
    names.map((name) => (/\s/.test(name) ? `"${name}"` : name)).join(', '),
  parse: (text: string) =>
    Array.from(text.matchAll(/"([^",]+)"|[^\s,]+/g), ([word, quoted]) => quoted ?? word),
}
