import { lexer, type MarkedToken, type Token, type Tokens } from "marked";
import { type ComponentChildren, h } from "preact";

import { isWebUrl } from "../format.js";

/** Renders Markdown from its tokens, never as HTML: a job's author must not be able to run scripts in this page. */
export function Markdown({ text, custom }: { text: string; custom?: CustomRenderer }) {
  const render: Render = (tokens) =>
    (tokens as readonly MarkedToken[]).map((token) => {
      const own = custom?.(token, render);
      return own === undefined ? renderToken(token, render) : own;
    });
  return <div class="markdown">{render(lexer(text))}</div>;
}

type Render = (tokens: readonly Token[]) => ComponentChildren;
/** Renders a token in its own way, or returns undefined for the usual one. */
export type CustomRenderer = (token: MarkedToken, render: Render) => ComponentChildren;

const decodeEntities = (text: string): string =>
  text.replace(/&#?\w+;/g, (entity) => new DOMParser().parseFromString(`<p>${entity}`, "text/html").body.textContent);

function renderToken(token: MarkedToken, render: Render): ComponentChildren {
  switch (token.type) {
    case "paragraph":
    case "blockquote":
    case "strong":
    case "em":
    case "del":
      return h(token.type === "paragraph" ? "p" : token.type, null, render(token.tokens));
    case "heading":
      return <h2>{render(token.tokens)}</h2>;
    case "text":
      return token.tokens === undefined ? decodeEntities(token.text) : render(token.tokens);
    case "escape":
      return token.text;
    case "codespan":
      return <code>{token.text}</code>;
    case "code":
      return <pre tabIndex={0}>{token.text}</pre>;
    case "list":
      return h(
        token.ordered ? "ol" : "ul",
        null,
        token.items.map((item) => <li>{render(item.tokens)}</li>),
      );
    case "table":
      return <MarkdownTable table={token} render={render} />;
    case "link":
    case "image": {
      // The page loads nothing from other hosts, so an image becomes a link.
      const label = token.type === "link" ? render(token.tokens) : token.text || token.href;
      return isWebUrl(token.href) ? (
        <a href={token.href} target="_blank" rel="noreferrer">
          {label}
        </a>
      ) : (
        label
      );
    }
    case "br":
    case "hr":
      return h(token.type, null);
    case "space":
    case "def":
      return null;
    case "checkbox":
    case "html":
    case "list_item":
      return token.raw;
  }
}

function MarkdownTable({ table: { header, rows }, render }: { table: Tokens.Table; render: Render }) {
  return (
    <table>
      <tr>
        {header.map((cell) => (
          <th>{render(cell.tokens)}</th>
        ))}
      </tr>
      {rows.map((cells) => (
        <tr>
          {cells.map((cell) => (
            <td>{render(cell.tokens)}</td>
          ))}
        </tr>
      ))}
    </table>
  );
}
