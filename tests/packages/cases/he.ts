import { decode, encode } from "he";

export const test = () => [[decode("&eacute;&#x1F600;"), encode("é")], ["é😀", "&#xE9;"]];
