// The formats that values often have: recognizes them, colours them, and finds mistakes.

/** The number of characters of a line that are coloured. */
const COLOURED = 2000;

/** The parts of a line. The name of each group is the CSS class of its matches. */
const RULES = {
  json: /(?<name>"(?:\\.|[^"\\])*"(?=\s*:))|(?<text>"(?:\\.|[^"\\])*"?)|(?<value>-?\d[\d.eE+-]*|\b(?:true|false|null)\b)/g,
  yaml: /(?<note>(?<=^|\s)#.*)|(?<name>[\w./$-]+(?=:(?:\s|$)))|(?<text>"(?:\\.|[^"\\])*"?|'[^']*'?)|(?<value>(?<=[\s,[]|^)(?:-?\d[\d.:eE+-]*|true|false|null|~)(?=[\s,\]}]|$))/g,
  toml: /(?<note>#.*)|(?<name>^\s*\[\[?[^\]]*\]\]?|^\s*[\w."'-]+(?=\s*=))|(?<text>"(?:\\.|[^"\\])*"?|'[^']*'?)|(?<value>[+-]?\d[\w.:+-]*|\b(?:true|false|inf|nan)\b)/g,
  hcl: /(?<note>#.*|\/\/.*|\/\*.*?(?:\*\/|$))|(?<name>^\s*[\w-]+|[\w-]+(?=\s*=[^=]))|(?<text>"(?:\\.|[^"\\])*"?)|(?<value>-?\d[\d.eE+-]*|\b(?:true|false|null)\b)/g,
};

RULES.jsonc = new RegExp(String.raw`(?<note>//.*|/\*.*?(?:\*/|$))|${RULES.json.source}`, 'g');

/** Files whose programs allow comments and trailing commas. The servers know the same ones. */
const JSONC = /\.jsonc$|(^|\/)(([tj]sconfig|appsettings|\.vscode\/)[^/]*|[^/]*devcontainer|\.eslintrc|tslint|deno)\.json$/;

export const LANGUAGES = Object.keys(RULES);
const ENDINGS = { json: 'json', yaml: 'yaml', yml: 'yaml', toml: 'toml', hcl: 'hcl', tf: 'hcl', nomad: 'hcl' };

/** The format of a value, from the ending of its key or from its first characters. Empty for plain text. */
export function languageOf(key, text) {
  if (JSONC.test(key)) return 'jsonc';
  const named = ENDINGS[key.split('.').at(-1).toLowerCase()];
  if (named) return named;
  const start = text.slice(0, 200).trimStart();
  if (/^(\{\s*("|\}|$)|\[\s*([\["{\d-]|\]|$))/.test(start)) return 'json';
  if (/^(---\s|%YAML)/.test(start) || /^[\w.-]+:(\s.*)?\n\s*[\w.-]+:\s/.test(start)) return 'yaml';
  return '';
}

/** Splits a line into pieces: `[class, text]`. */
export function pieces(language, line) {
  const rule = RULES[language];
  if (!rule || !line) return [['', line]];
  const found = [];
  let end = 0;
  for (const match of line.slice(0, COLOURED).matchAll(rule)) {
    if (match.index > end) found.push(['', line.slice(end, match.index)]);
    found.push([Object.keys(match.groups).find((name) => match.groups[name] !== undefined), match[0]]);
    end = match.index + match[0].length;
  }
  found.push(['', line.slice(end)]);
  return found;
}

/** Finds the first mistake in a text: `{ line, message }`. Lines count from 1. Null if there is none. */
export async function mistake(language, text) {
  if (!text.trim()) return null;
  try {
    await READERS[language]?.(text);
    return null;
  } catch (error) {
    return {
      line: error.line ?? error.mark.line + 1,
      message: (error.reason ?? error.message).replace(/( in JSON)? at position .*|\n[^]*/, ''),
    };
  }
}

const READERS = {
  json: readJson,
  yaml: async (text) => (await import('./vendor/yaml.js')).loadAll(text),
  toml: async (text) => (await import('./vendor/toml/parse.js')).parse(text),
  hcl: readHcl,
};

/** Not all browsers report the position of a mistake in JSON, so this finds it itself. */
function readJson(text) {
  try {
    JSON.parse(text);
  } catch (error) {
    throw Object.assign(error, { line: text.slice(0, endOfJson(text)).split('\n').length });
  }
}

/** The position up to which a text is valid JSON. */
function endOfJson(text) {
  const token = /\s*(?:([{}[\],:])|("(?:\\.|[^"\\\n])*")|-?\d[\d.eE+-]*|true|false|null)/y;
  const open = [];
  // What can come next: a value, a name, the colon after a name, or what follows a value.
  let next = 'value';
  for (let end = 0, before = ''; ; end = token.lastIndex) {
    const found = token.exec(text);
    if (!found) return end + /^\s*/.exec(text.slice(end))[0].length;
    const [, mark, quoted] = found;
    const closes = mark && mark === open.at(-1) && (next === 'behind' || before === '{' || before === '[');
    if (closes) {
      open.pop();
      next = 'behind';
    } else if (next === 'name' && quoted) next = 'colon';
    else if (next === 'colon' && mark === ':') next = 'value';
    else if (next === 'behind' && mark === ',' && open.length) next = open.at(-1) === '}' ? 'name' : 'value';
    else if (next === 'value' && (mark === '{' || mark === '[')) {
      open.push(mark === '{' ? '}' : ']');
      next = mark === '{' ? 'name' : 'value';
    } else if (next === 'value' && !mark) next = 'behind';
    else return token.lastIndex - found[0].trimStart().length;
    before = mark;
  }
}

/**
 * Checks that all brackets, texts and comments of an HCL file are closed. There is no small HCL parser for browsers,
 * and these are the usual mistakes.
 */
function readHcl(text) {
  const open = [];
  const wrong = (line, message) => Object.assign(new Error(message), { line });
  const token =
    /\n|"(?:\$\{[^}\n]*\}|\\.|[^"\\\n])*("?)|#.*|\/\/.*|\/\*[^]*?(\*\/|$)|<<-?(\w+)\n[^]*?\n\s*\3(?=\n|$)|[{}[\]()]/g;
  let line = 1;
  for (const { 0: found, 1: quote, 2: end } of text.matchAll(token)) {
    if (found[0] === '"' && quote !== '"') throw wrong(line, 'the text does not end');
    if (found.startsWith('/*') && !end) throw wrong(line, 'the comment does not end');
    if ('{[('.includes(found)) open.push([found, line]);
    if ('}])'.includes(found)) {
      const [begin, at] = open.pop() ?? [];
      if (!begin) throw wrong(line, `nothing is open that ${found} could close`);
      if (begin !== { '}': '{', ']': '[', ')': '(' }[found]) throw wrong(at, `${begin} is not closed`);
    }
    line += found.split('\n').length - 1;
  }
  if (open.length) throw wrong(open.at(-1)[1], `${open.at(-1)[0]} is not closed`);
}
