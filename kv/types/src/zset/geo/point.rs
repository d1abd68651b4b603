//! Places on the earth, and the scores that stand for them: [`Point`].
//!
//! A score has 26 bits of the longitude and of the latitude in turns, so each cell of a coarser grid is a range of scores.
//! The trigonometry is that of `libm`: the system's may round differently on each replica.

use std::collections::BTreeSet;

use bytes::Bytes;
use libm::{asin, cos, sin};

use crate::args::double;
use crate::reply::Result;

const BITS: u32 = 26;

/// The radius of the earth in metres, and the highest latitude, as in Redis.
const RADIUS: f64 = 6_372_797.560_856;
const LATITUDE_MAX: f64 = 85.051_128_78;

/// A longitude and a latitude, in degrees.
#[derive(Clone, Copy, Debug)]
pub(super) struct Point {
    pub(super) longitude: f64,
    pub(super) latitude: f64,
}

/// Returns the number of the cell that has a coordinate, when `-limit..limit` is divided into 2^`bits`.
fn cell(degrees: f64, limit: f64, bits: u32) -> i64 {
    ((degrees + limit) / (2.0 * limit) * f64::from(1 << bits)).floor() as i64
}

fn interleaved(column: i64, row: i64) -> u64 {
    let spread =
        |it: i64| (0..BITS).map(|bit| (it.cast_unsigned() >> bit & 1) << (2 * bit)).sum::<u64>();
    spread(column) << 1 | spread(row)
}

impl Point {
    pub(super) fn parse(words: &[Bytes]) -> Result<Point> {
        let (longitude, latitude) = (double(&words[0])?, double(&words[1])?);
        if longitude.abs() > 180.0 || latitude.abs() > LATITUDE_MAX {
            return Err(format!(
                "ERR invalid longitude,latitude pair {longitude:.6},{latitude:.6}"
            )
            .into());
        }
        Ok(Point { longitude, latitude })
    }

    /// Returns the middle of the cell of a score.
    pub(super) fn of(score: f64) -> Point {
        let middle = |bits: u64, limit: f64| {
            let cell: u64 = (0..BITS).map(|bit| (bits >> (2 * bit) & 1) << bit).sum();
            let edge = |cell: u64| -limit + cell as f64 / f64::from(1 << BITS) * (2.0 * limit);
            (edge(cell) + edge(cell + 1)) / 2.0
        };
        Point {
            longitude: middle(score as u64 >> 1, 180.0),
            latitude: middle(score as u64, LATITUDE_MAX),
        }
    }

    fn bits(self, latitude_max: f64) -> u64 {
        let cell = |degrees, limit| cell(degrees, limit, BITS).min((1 << BITS) - 1);
        interleaved(cell(self.longitude, 180.0), cell(self.latitude, latitude_max))
    }

    pub(super) fn score(self) -> u64 {
        self.bits(LATITUDE_MAX)
    }

    /// Returns its geohash of 11 characters, the last of which is always `0`.
    pub(super) fn geohash(self) -> Bytes {
        let digit = |at: u32| {
            b"0123456789bcdefghjkmnpqrstuvwxyz"[(self.bits(90.0) >> (47 - 5 * at) & 31) as usize]
        };
        (0..10).map(digit).chain(*b"0").collect()
    }

    /// Returns the distance in metres, by the haversine formula.
    pub(super) fn distance(self, other: Point) -> f64 {
        let (from, to) = (self.latitude.to_radians(), other.latitude.to_radians());
        let across = sin((other.longitude.to_radians() - self.longitude.to_radians()) / 2.0);
        let along = sin((to - from) / 2.0);
        2.0 * RADIUS * asin((along * along + cos(from) * cos(to) * across * across).sqrt().min(1.0))
    }

    /// Returns ranges of scores that have all points within some metres to the east or west, and to the north or south.
    pub(super) fn surroundings(self, east: f64, north: f64) -> impl Iterator<Item = (u64, u64)> {
        // The margin covers rounding, and that a point is the middle of its cell.
        const MARGIN: f64 = 1e-5;
        let height = ((north / RADIUS).to_degrees() + MARGIN).min(180.0);
        let narrowest = cos((self.latitude.abs() + height).min(LATITUDE_MAX).to_radians());
        let sine = sin((east / RADIUS / 2.0).min(std::f64::consts::FRAC_PI_2)) / narrowest;
        let width = 2.0 * asin(sine.min(1.0)).to_degrees() + MARGIN;
        // The finest grid in which at most five cells in a row are needed.
        let is_fine =
            |bits: &u32| (width / 180.0).max(height / LATITUDE_MAX) * f64::from(1 << bits) <= 4.0;
        let bits = (0..=BITS).rev().find(is_fine).unwrap_or(0);
        let (count, mut cells) = (1 << bits, BTreeSet::new());
        let span = |middle: f64, reach: f64, limit| {
            cell(middle - reach, limit, bits)..=cell(middle + reach, limit, bits)
        };
        for row in span(self.latitude, height, LATITUDE_MAX).filter(|row| (0..count).contains(row))
        {
            let columns = span(self.longitude, width, 180.0);
            cells.extend(columns.map(|column| interleaved(column.rem_euclid(count), row)));
        }
        let shift = 2 * (BITS - bits);
        // Redis lists the members of the central cell first.
        let own = cells.take(&(self.score() >> shift));
        own.into_iter().chain(cells).map(move |cell| (cell << shift, (cell + 1) << shift))
    }
}
